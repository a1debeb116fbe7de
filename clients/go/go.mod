module ringfort

go 1.27
