module example.com/trellis-bbolt

go 1.27.0

require (
	github.com/trellismq/trellis v0.0.0
	go.etcd.io/bbolt v1.5.1
)

require (
	github.com/nats-io/nkeys v0.5.1 // indirect
	golang.org/x/crypto v0.62.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
	pgregory.net/rapid v1.3.0 // indirect
)

replace github.com/trellismq/trellis => ../..
