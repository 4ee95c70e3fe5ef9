// Command mask is the transform Mask of package orders as a WASM guest.
//
//	GOOS=wasip1 GOARCH=wasm go build -buildmode=c-shared -o mask.wasm ./examples/guests/mask
package main
