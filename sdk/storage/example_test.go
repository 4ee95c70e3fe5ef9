package storage_test

import (
	"context"
	"fmt"
	"log"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
)

// The calls that a store gets from the broker, shown on the memory driver. To write a driver, implement
// [storage.Applier] and return [storage.NewSerial] from Open, as a project from "trellis plugin new storage" does.
func Example() {
	ctx := context.Background()
	var driver storage.Driver = memory.Driver{}
	defaults := driver.Describe().Options.Read(option.NewNode("config", option.Position{}, nil, new(option.Report)))
	store, opening, err := driver.Open(ctx, defaults, new(conformance.Host))
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close(ctx)

	orders := storage.LogID{1}
	record := storage.Record{Seq: 1, Subject: []byte("orders.new"), Payload: []byte("tea")}
	record.Sum = storage.RecordSum(&record)
	batch := storage.Batch{Epoch: opening.Epoch, Number: 1, Ops: []storage.Op{ // all of them, or none
		{Kind: storage.Create, Log: orders, Label: "orders"},
		{Kind: storage.Append, Log: orders, Records: []storage.Record{record}},
	}}
	done := make(chan error, 1)
	if err := store.Submit(&batch, func(err error) { done <- err }); err != nil {
		log.Fatal(err)
	}
	if err := <-done; err != nil {
		log.Fatal(err)
	}

	var page storage.Frame
	if err := store.Read(ctx, &storage.Query{Log: orders, From: 1, Fields: storage.AllFields}, &page); err != nil {
		log.Fatal(err)
	}
	for _, r := range page.Records {
		fmt.Printf("%d %s %s\n", r.Seq, r.Subject, r.Payload)
	}
	// Output: 1 orders.new tea
}
