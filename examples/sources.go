package examples

import "embed"

// Sources holds the embedded files by their path below examples.
//
//go:embed transform-orders/orders/tenant.go guests/token/token storage-diary/diary
//go:embed guests/tenant/c/tenant.c guests/shelf/shelf.c guests/tenant/rust/src guests/tenant/rust/Cargo.toml
//go:embed guests/tenant/assemblyscript/tenant.ts
var Sources embed.FS
