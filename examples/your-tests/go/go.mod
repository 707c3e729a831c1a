module settings

go 1.21
