package delivery

// Bounds of the flow control window, in bytes.
const (
	minWindow = 2 << 20
	maxWindow = 32 << 20
)

// flowControl keeps a push consumer from running far ahead of its client. At half the window the consumer sends a
// request among the messages, which the client answers when it gets there. Each response doubles the window.
type flowControl struct {
	window      int // bytes that may be unconfirmed
	unconfirmed int // bytes sent that no response has covered

	reply  string // subject of the outstanding request; empty if there is none
	covers int    // bytes that its response will confirm
}

func newFlowControl() flowControl { return flowControl{window: minWindow} }

// sent counts bytes sent to the client, and reports whether a request is due.
func (f *flowControl) sent(size int) (requestDue bool) {
	f.unconfirmed += size
	return f.reply == "" && f.unconfirmed > f.window/2
}

// requested records a request with this reply subject.
func (f *flowControl) requested(reply string) { f.reply, f.covers = reply, f.unconfirmed }

// stalled reports whether delivery must wait for a response.
func (f *flowControl) stalled() bool { return f.unconfirmed > f.window }

// confirm records a response, and reports whether it belongs to the outstanding request.
func (f *flowControl) confirm(reply string) bool {
	if f.reply == "" || reply != f.reply {
		return false
	}
	f.unconfirmed -= f.covers
	f.window = min(2*f.window, maxWindow)
	f.reply, f.covers = "", 0
	return true
}
