// Package clientfiles makes nats.go options from credential and certificate files. Unlike the client's own options,
// these read the files with package textfile. Like them, they read the files again for every connection.
package clientfiles
