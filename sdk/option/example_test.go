package option_test

import (
	"fmt"
	"log"
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

// A driver describes its options once, returns the table from Describe, and reads the values in Open.
func Example() {
	url := option.Text("url").Required().Doc("Address of the service.")
	key := option.Text("key").Secret().Doc("API key.")
	timeout := option.Duration("timeout").Default(2 * time.Second).Doc("Timeout of a request.")
	table := option.NewTable(url, key, timeout)

	// The broker does this with the driver's config block.
	block, err := option.ParseJSON("config", []byte(`{"url": "https://example.com", "key": "hunter2"}`))
	if err != nil {
		log.Fatal(err)
	}
	var report option.Report
	settings := table.Read(option.NewNode("config", block.Pos, block, &report))
	if err := report.Err(); err != nil {
		log.Fatal(err)
	}

	fmt.Println(url.Get(settings), timeout.Get(settings))
	fmt.Println(settings)
	// Output:
	// https://example.com 2s
	// {url: https://example.com, key: [REDACTED], timeout: 2s}
}
