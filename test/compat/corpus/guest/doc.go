// Command guest is the drivers of the script as a WASM module. It was built by
//
//	GOOS=wasip1 GOARCH=wasm go build -trimpath -buildmode=c-shared -ldflags="-s -w" -o go.wasm ./test/compat/corpus/guest
package main
