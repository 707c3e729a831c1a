module programs

go 1.27

require (
	elenchus/clients/go v0.0.0
	github.com/anishathalye/porcupine v1.3.1
)

replace elenchus/clients/go => ../../clients/go
