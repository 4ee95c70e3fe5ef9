package transform

import (
	"iter"
	"slices"
	"sort"
)

// Publication is a message of the transform's own; see [Answer.Publish].
type Publication struct {
	Subject []byte
	Header  []byte // a raw header block as in [Message], or nil
	Payload []byte
	// QoS, which is 0 or 1, and Retain have the meaning that they have for an MQTT publisher.
	QoS    uint8
	Retain bool
}

// publication is a Publication in an Answer.
type publication struct {
	message                  int
	subject, header, payload span // in Answer.bytes
	qos                      uint8
	retain                   bool
}

// Publish has the broker publish p after the call, in the account of the batch. message is the index in the batch of
// the message that p is about. It does not give that message a result, and may come before or after its verdict.
//
// p is sent whatever the verdict is, but not if the message fails. It fails unless the grant "publish" allows p.
func (a *Answer) Publish(message int, p Publication) {
	added := publication{message: message, qos: p.QoS, retain: p.Retain}
	added.subject = a.copyBytes(p.Subject)
	added.header = a.copyBytes(p.Header)
	added.payload = a.copyBytes(p.Payload)
	a.addPublication(added)
}

// addPublication keeps the publications in the order of their messages, and then in the order of the calls.
func (a *Answer) addPublication(p publication) {
	at := len(a.publications)
	if at > 0 && a.publications[at-1].message > p.message {
		at = a.firstPublication(p.message + 1)
	}
	a.publications = slices.Insert(a.publications, at, p)
}

// firstPublication returns the index of the first publication that is about a message or a later one.
func (a *Answer) firstPublication(message int) int {
	return sort.Search(len(a.publications), func(i int) bool { return a.publications[i].message >= message })
}

// Publishes reports whether there is any publication.
func (a *Answer) Publishes() bool { return len(a.publications) > 0 }

// Publications yields the publications in the order in which they are sent, each with the index of its message. They
// are valid until the Answer is reused.
func (a *Answer) Publications() iter.Seq2[int, Publication] {
	return func(yield func(int, Publication) bool) {
		for i := range a.publications {
			if !yield(a.publications[i].message, a.publicationAt(i)) {
				return
			}
		}
	}
}

// Publications returns the publications that are about the result's message. One without a verdict has none.
func (r Result) Publications() []Publication {
	if r.Verdict == Unanswered || !r.answer.Publishes() {
		return nil
	}
	var all []Publication
	for i := r.answer.firstPublication(r.message); i < r.answer.firstPublication(r.message+1); i++ {
		all = append(all, r.answer.publicationAt(i))
	}
	return all
}

func (a *Answer) publicationAt(i int) Publication {
	p := &a.publications[i]
	return Publication{
		Subject: a.bytesAt(p.subject), Header: a.bytesAt(p.header), Payload: a.bytesAt(p.payload),
		QoS: p.qos, Retain: p.retain,
	}
}

// voidPublications discards the publications that are about a message.
func (a *Answer) voidPublications(message int) {
	a.publications = slices.Delete(a.publications, a.firstPublication(message), a.firstPublication(message+1))
}

// hasStrayPublication reports whether a publication is about none of n messages.
func (a *Answer) hasStrayPublication(n int) bool {
	return a.Publishes() && (a.publications[0].message < 0 || a.publications[len(a.publications)-1].message >= n)
}
