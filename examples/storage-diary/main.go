package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/trellismq/trellis/examples/storage-diary/diary"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: storage-diary FILE [NOTE...]")
		os.Exit(2)
	}
	if err := run(context.Background(), os.Stdout, os.Args[1], os.Args[2:]); err != nil {
		fmt.Fprintln(os.Stderr, "storage-diary:", err)
		os.Exit(1)
	}
}

// notes is the id of the log.
var notes = storage.LogID{15: 1}

func run(ctx context.Context, out io.Writer, path string, texts []string) error {
	store, opening, err := open(ctx, path)
	if err != nil {
		return err
	}
	return errors.Join(add(ctx, store, opening, texts), print(ctx, out, store), closed(ctx, store))
}

func closed(ctx context.Context, store storage.Store) error {
	_, err := store.Close(ctx)
	return err
}

// open parses the settings and opens the driver, as the broker would.
func open(ctx context.Context, path string) (storage.Store, storage.Opening, error) {
	var report option.Report
	block := &option.Value{
		Kind: option.Map, Fields: []option.Field{{Key: "file", Value: &option.Value{Kind: option.String, Text: path}}},
	}
	settings := diary.Driver{}.Describe().Options.Read(option.NewNode("storage", option.Position{}, block, &report))
	if err := report.Err(); err != nil {
		return nil, storage.Opening{}, err
	}
	return diary.Driver{}.Open(ctx, settings, nil)
}

// add appends notes atomically, and creates the log first if there is none.
func add(ctx context.Context, store storage.Store, opening storage.Opening, texts []string) error {
	if len(texts) == 0 {
		return nil
	}
	logs, err := store.Logs(ctx, notes, 1)
	if err != nil {
		return err
	}
	batch := &storage.Batch{Epoch: opening.Epoch, Number: 1}
	last := uint64(0)
	if len(logs) == 0 {
		batch.Ops = append(batch.Ops, storage.Op{Kind: storage.Create, Log: notes, Label: "notes"})
	} else {
		last = logs[0].Last
	}
	var records []storage.Record
	for i, text := range texts {
		r := storage.Record{Seq: last + uint64(i) + 1, Time: time.Now().UnixNano(), Payload: []byte(text)}
		r.Sum = storage.RecordSum(&r)
		records = append(records, r)
	}
	batch.Ops = append(batch.Ops, storage.Op{Kind: storage.Append, Log: notes, Records: records})
	done := make(chan error, 1)
	if err := store.Submit(batch, func(err error) { done <- err }); err != nil {
		return err
	}
	return <-done
}

// print writes the log, page by page.
func print(ctx context.Context, out io.Writer, store storage.Store) error {
	var frame storage.Frame
	for q := (storage.Query{Log: notes, Fields: storage.Payload}); ; q.From = frame.Next {
		if err := store.Read(ctx, &q, &frame); err != nil {
			return err
		}
		for _, r := range frame.Records {
			fmt.Fprintf(out, "%d: %s\n", r.Seq, r.Payload)
		}
		if !frame.More {
			return nil
		}
	}
}
