module ringfort

go 1.19
