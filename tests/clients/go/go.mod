module driver

go 1.27

require ringfort v0.0.0

replace ringfort => ../../../clients/go
