// Command pipeline publishes an order through a WASM transform into a stream that is stored in SQLite. It then reads
// the message back, with the stock NATS client and with SQL. Run it from the repository root:
//
//	go run ./examples/pipeline
//
// The configuration in main.go alone chooses the transform and the store; the client code knows of neither. The
// server is built from the core and the modules and drivers that main.go lists.
package main
