module broker

go 1.21
