module elenchus/clients/go

go 1.27
