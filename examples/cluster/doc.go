// Command cluster runs three servers as a cluster, sends a request across a route, and serves until it is interrupted.
//
//	go run ./examples/cluster               clients on ports 4222 to 4224, monitoring on 8222 to 8224
//	go run ./examples/cluster -free-ports   any free ports
package main
