package frame

import (
	"fmt"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/storage"
)

// Call says what a plugin is asked to do. Transforming messages is not among them: what a
// plugin gets for that is a frame of [Messages].
type Call uint16

// The calls, with the members of [Question] and [Reply] that each uses beside Now and
// Failure.
const (
	Describe Call = 1 + iota // -> Manifest
	Open                     // Contract, Settings -> Opening of a store
	Close                    // -> State of a store
)

// Calls of authenticators.
const (
	Authenticate Call = 16 + iota // Attempt -> Verdict
	Resolve                       // Account -> Account
	Document                      // Account -> Document
	Save                          // Account, Document, Origin -> Saved
	List                          // -> Kept
	Delete                        // Document -> Deleted
	Tick                          //
)

// Calls of stores, as those of storage.Applier.
const (
	Apply     Call = 32 + iota // Batches -> Applied
	Sync                       //
	Read                       // Query -> Page
	Logs                       // Log, Count -> Logs
	Documents                  // From, To, Count -> Documents
	Check                      // Cursor, Count -> Slice
	Reopen                     // -> Opening
)

// String names the call.
func (c Call) String() string {
	if name := callNames[c]; name != "" {
		return name
	}
	return fmt.Sprintf("call %d", uint16(c))
}

var callNames = map[Call]string{
	Describe: "describe", Open: "open", Close: "close",
	Authenticate: "authenticate", Resolve: "resolve", Document: "document", Save: "save", List: "list", Delete: "delete", Tick: "tick",
	Apply: "apply", Sync: "sync", Read: "read", Logs: "logs", Documents: "documents", Check: "check", Reopen: "reopen",
	Announce: "announce", Server: "server", Ask: "ask", Sign: "sign", Seal: "seal", Unseal: "unseal",
}

// Contract is one of those that a plugin can serve.
type Contract uint8

// The contracts.
const (
	Transform Contract = 1 + iota
	Auth
	Storage
)

// Question is what a plugin is told with a [Call]: the members that belong to it.
type Question struct {
	Call Call
	Now  time.Time // the broker's time

	Contract Contract
	Settings []byte // JSON

	Attempt  *auth.Attempt
	Account  string
	Document []byte // also a request to delete some
	Origin   auth.Origin

	Batches  []storage.Batch
	Query    *storage.Query
	Log      storage.LogID
	Count    int64 // how many at most, or bytes
	From, To []byte
	Bounded  bool // To is a bound
	Cursor   []byte

	row row // while it is written or read: in here it needs no memory of its own
}

// Reply is what a plugin answers.
type Reply struct {
	// Failure is why there is no answer. Errors that the contracts name are found in it by
	// errors.Is and errors.As, as in the original.
	Failure error

	Manifest []byte // JSON

	Verdict  auth.Verdict
	Account  *auth.Account
	Document []byte
	Saved    auth.Saved
	Kept     []auth.Kept
	Deleted  auth.Deleted

	Opening   storage.Opening
	State     storage.State
	Applied   int
	Page      storage.Frame
	Logs      []storage.LogInfo
	Documents []storage.Document
	Slice     storage.CheckSlice

	row row // as that of a question
}

// AppendQuestion appends a frame that asks a plugin. It has the members that belong to the call.
func AppendQuestion(b []byte, q *Question) []byte {
	q.row = beginFields(b, q.Call)
	question(&q.row, q)
	return q.row.finish(len(b))
}

// ReadQuestion reads what a plugin is asked. Byte slices point into the frame.
func ReadQuestion(b []byte, q *Question) error {
	*q = Question{row: row{reading: true}}
	var err error
	q.Call, err = q.row.open(b)
	if err != nil {
		return err
	}
	question(&q.row, q)
	return q.row.close()
}

// AppendReply appends a frame with the answer to a call: the members that belong to it.
func AppendReply(b []byte, call Call, a *Reply) []byte {
	a.row = beginFields(b, call)
	reply(&a.row, call, a)
	return a.row.finish(len(b))
}

// ReadReply reads the answer to a call, and leaves members alone that do not belong to it. Byte slices point into the frame, except those of
// Page. The error says why the frame is none; what the plugin says is in Failure.
func ReadReply(b []byte, call Call, a *Reply) error {
	a.row = row{reading: true}
	answered, err := a.row.open(b)
	if err != nil {
		return err
	}
	if answered != call {
		return &Error{6, fmt.Sprintf("got a response to %s, expected %s", answered, call)}
	}
	reply(&a.row, call, a)
	return a.row.close()
}

func question(r *row, q *Question) {
	r.moment(1, &q.Now)
	switch q.Call {
	case Open:
		integer(r, 2, &q.Contract)
		r.bytes(3, &q.Settings)
	case Authenticate:
		optional(r, 4, &q.Attempt, attempt)
	case Resolve, Document:
		r.text(5, &q.Account)
	case Save:
		r.text(5, &q.Account)
		r.bytes(6, &q.Document)
		integer(r, 7, &q.Origin)
	case Delete:
		r.bytes(6, &q.Document)
	case Apply:
		list(r, 8, &q.Batches, batch)
	case Read:
		optional(r, 9, &q.Query, query)
	}
	if !r.reading || q.Call == Logs { // version 1 has it in every question, of 16 zeros in all others
		logID(r, 10, &q.Log)
	}
	switch q.Call {
	case Logs:
		integer(r, 11, &q.Count)
	case Documents:
		integer(r, 11, &q.Count)
		r.bytes(12, &q.From)
		r.bytes(13, &q.To)
		r.flag(14, &q.Bounded)
	case Check:
		integer(r, 11, &q.Count)
		r.bytes(15, &q.Cursor)
	}
}

func reply(r *row, call Call, a *Reply) {
	failure(r, 1, &a.Failure)
	switch call {
	case Describe:
		r.bytes(2, &a.Manifest)
	case Authenticate:
		nested(r, 3, &a.Verdict, verdict)
	case Resolve:
		optional(r, 4, &a.Account, account)
	case Document:
		r.bytes(5, &a.Document)
	case Save:
		nested(r, 6, &a.Saved, saved)
	case List:
		list(r, 7, &a.Kept, kept)
	case Delete:
		nested(r, 8, &a.Deleted, deleted)
	case Open, Reopen:
		nested(r, 9, &a.Opening, opening)
	case Close:
		nested(r, 10, &a.State, state)
	case Apply:
		integer(r, 11, &a.Applied)
	case Read:
		page(r, 12, &a.Page)
	case Logs:
		list(r, 13, &a.Logs, logInfo)
	case Documents:
		list(r, 14, &a.Documents, document)
	case Check:
		nested(r, 15, &a.Slice, slice)
	}
}
