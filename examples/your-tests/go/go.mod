module settings

go 1.27
