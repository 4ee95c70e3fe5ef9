// Package storelimit passes the server's limit for stored data (max_file) to a storage driver that is compiled in.
//
// The driver does not enforce the limit: streams do. It uses the limit to bound what it keeps on disk besides the data.
package storelimit
