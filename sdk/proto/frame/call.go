package frame

import (
	"fmt"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/storage"
)

// Call identifies the operation that a frame requests. Transforming messages is not a Call: for that, a plugin receives
// a frame of [Messages].
type Call uint16

// Calls of all drivers. The comments list the [Question] fields and, after the arrow, the [Reply] fields that each call
// uses in addition to Now and Failure.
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
	Authorize                     // Request -> Decision
)

// Calls of stores, which correspond to the methods of storage.Applier.
const (
	Apply     Call = 32 + iota // Batches -> Applied
	Sync                       //
	Read                       // Query -> Page
	Logs                       // Log, Count -> Logs
	Documents                  // From, To, Count -> Documents
	Check                      // Cursor, Count -> Slice
	Reopen                     // -> Opening
)

// Optional calls of stores. The broker makes only those that the store's [StoreFeatures] announce.
const (
	Gauge              Call = 39 + iota // -> Crowded
	PrepareCredentials                  // Settings
	CommitCredentials                   //
	AnnounceShutdown                    //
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
	Authenticate: "authenticate", Resolve: "resolve", Document: "document", Save: "save",
	List: "list", Delete: "delete", Tick: "tick", Authorize: "authorize",
	Apply: "apply", Sync: "sync", Read: "read", Logs: "logs", Documents: "documents", Check: "check", Reopen: "reopen",
	Gauge: "gauge", PrepareCredentials: "prepare credentials", CommitCredentials: "commit credentials",
	AnnounceShutdown: "announce shutdown",
	Announce:         "announce", Server: "server", Ask: "ask", Sign: "sign", Seal: "seal", Unseal: "unseal",
	Lookup: "lookup", Increment: "increment", SHA256: "sha256", HMAC: "hmac", VerifyPassword: "verify password",
	TopicLevel: "topic level", KeyToken: "key token",
}

// Contract identifies a kind of driver that a plugin can serve.
type Contract uint8

// The contracts.
const (
	Transform Contract = 1 + iota
	Auth
	Storage
)

// Question is a request from the broker to a plugin. Call decides which of the other fields apply.
type Question struct {
	Call Call
	Now  time.Time // the broker's time

	Contract Contract
	Settings []byte // JSON

	Attempt  *auth.Attempt
	Account  string
	Document []byte // for Delete, the signed request
	Origin   auth.Origin
	Request  *auth.Request

	Batches  []storage.Batch
	Query    *storage.Query
	Log      storage.LogID
	Count    int64 // the maximum number of results; for Check, the budget in bytes
	From, To []byte
	Bounded  bool // To is set, even if it is empty
	Cursor   []byte
	Context  StoreContext // with Open, Apply, Read and Gauge

	codec fieldCodec // stored here so that encoding and decoding do not allocate it
}

// Reply is a plugin's response to a [Question].
type Reply struct {
	// Failure is the call's error. As in the original, errors.Is and errors.As find the errors that the contracts
	// define.
	Failure error

	Manifest []byte // JSON

	Verdict  auth.Verdict
	Account  *auth.Account
	Document []byte
	Saved    auth.Saved
	Kept     []auth.Kept
	Deleted  auth.Deleted
	Decision auth.Decision

	Opening   storage.Opening
	State     storage.State
	Applied   int
	Page      storage.Frame
	Logs      []storage.LogInfo
	Documents []storage.Document
	Slice     storage.CheckSlice
	Features  StoreFeatures // with Open
	Crowded   bool

	codec fieldCodec // see Question.codec
}

// AppendQuestion appends a frame with a request to a plugin. It encodes only the fields of q.Call.
func AppendQuestion(b []byte, q *Question) []byte {
	q.codec = beginFields(b, q.Call)
	question(&q.codec, q)
	return q.codec.finish(len(b))
}

// ReadQuestion decodes a request to a plugin. Byte slices point into the frame.
func ReadQuestion(b []byte, q *Question) error {
	*q = Question{codec: fieldCodec{reading: true}}
	var err error
	q.Call, err = q.codec.open(b)
	if err != nil {
		return err
	}
	question(&q.codec, q)
	return q.codec.close()
}

// AppendReply appends a frame with the response to a call. It encodes only the fields of that call.
func AppendReply(b []byte, call Call, a *Reply) []byte {
	a.codec = beginFields(b, call)
	reply(&a.codec, call, a)
	return a.codec.finish(len(b))
}

// ReadReply decodes the response to a call, and leaves the fields of other calls unchanged. Byte slices point into the
// frame, except those of Page. It returns an error if the frame is malformed; the plugin's own error is in Failure.
func ReadReply(b []byte, call Call, a *Reply) error {
	a.codec = fieldCodec{reading: true}
	answered, err := a.codec.open(b)
	if err != nil {
		return err
	}
	if answered != call {
		return &Error{6, fmt.Sprintf("got a response to %s, expected %s", answered, call)}
	}
	reply(&a.codec, call, a)
	return a.codec.close()
}

func question(r *fieldCodec, q *Question) {
	r.timestamp(1, &q.Now)
	switch q.Call {
	case Open:
		integer(r, 2, &q.Contract)
		r.bytes(3, &q.Settings)
	case PrepareCredentials:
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
	if !r.reading || q.Call == Logs { // version 1 writes it in every request, as 16 zeros except for Logs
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
	case Open, Apply, Read, Gauge:
		nested(r, 16, &q.Context, storeContext)
	case Authorize:
		optional(r, 17, &q.Request, authorizeRequest)
	}
}

func reply(r *fieldCodec, call Call, a *Reply) {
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
		nested(r, 16, &a.Features, storeFeatures)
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
	case Gauge:
		r.flag(17, &a.Crowded)
	case Authorize:
		nested(r, 18, &a.Decision, decision)
	}
}
