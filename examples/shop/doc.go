// Command shop runs a small product on one broker: customers are rows in SQLite, each has an account of her own, and
// her page places orders and shows their results over the broker's HTTP API. See README.md.
package main
