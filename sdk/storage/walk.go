package storage

import (
	"bytes"
	"context"
)

// Reader is the read-only part of a [Store].
type Reader interface {
	Read(ctx context.Context, q *Query, f *Frame) error
	Logs(ctx context.Context, from LogID, n int) ([]LogInfo, error)
	Documents(ctx context.Context, from, to []byte, n int) ([]Document, error)
}

// listPage is how many logs or documents are listed at a time.
const listPage = 256

// pageBytes is the page size of EachRecord.
const pageBytes = 1 << 20

// EachRecord reads a range of a log, to its end if r.Last is 0, and calls page for each page of records. The records
// are valid until page returns. It stops at the first error.
func EachRecord(ctx context.Context, s Reader, log LogID, r Range, page func([]Record) error) error {
	var f Frame
	q := Query{Log: log, From: r.First, To: r.Last, Fields: AllFields, MaxBytes: pageBytes}
	for {
		if err := s.Read(ctx, &q, &f); err != nil {
			return err
		}
		if len(f.Records) > 0 {
			if err := page(f.Records); err != nil {
				return err
			}
		}
		if !f.More {
			return nil
		}
		q.From = f.Next
	}
}

// EachDocument calls use for each document, in order of key.
func EachDocument(ctx context.Context, s Reader, use func(*Document) error) error {
	for next := []byte(nil); ; {
		list, err := s.Documents(ctx, next, nil, listPage)
		if err != nil {
			return err
		}
		for i := range list {
			next = append(bytes.Clone(list[i].Key), 0)
			if err := use(&list[i]); err != nil {
				return err
			}
		}
		if len(list) < listPage {
			return nil
		}
	}
}

// EachLog calls use for each log, in order of ID.
func EachLog(ctx context.Context, s Reader, use func(*LogInfo) error) error {
	for next := (LogID{}); ; {
		list, err := s.Logs(ctx, next, listPage)
		if err != nil {
			return err
		}
		for i := range list {
			next = list[i].ID.Next()
			if err := use(&list[i]); err != nil {
				return err
			}
		}
		if len(list) < listPage || next == (LogID{}) {
			return nil
		}
	}
}
