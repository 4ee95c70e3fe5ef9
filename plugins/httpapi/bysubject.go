package httpapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/transform"
)

// These errors say nothing about a stream, which the caller may have no right to know of.
var (
	errNotBySubject = failure(http.StatusForbidden, "the stream cannot be read by subject")
	errUnavailable  = failure(http.StatusServiceUnavailable, "JetStream cannot answer now")
)

// subjectView is what a user without rights to a stream may see of it.
type subjectView struct {
	user   *client
	filter string
	reader module.Reader
}

// mayConsume reports whether the permissions of the reader's connection allow all that it needs.
func (r *streamReader) mayConsume() bool {
	name := r.consumerConfig().Name
	return r.client.mayReceiveResponses() && r.mayCall(r.createOperation(name)) && r.mayCall(r.pullOperation(name))
}

// mayCall reports whether the reader's connection may use an operation. That of a view has all that a reader needs.
func (r *streamReader) mayCall(operation string) bool {
	return r.view != nil || r.client.mayCall(operation)
}

// readBySubject serves a stream that has opted in to a user who may subscribe to the filter. For any other it returns
// errNotBySubject. r is a reader on the user's connection that has not been opened.
func (c *call) readBySubject(r streamReader) error {
	user, filter := r.client, cmp.Or(r.filter, ">")
	r.view = &subjectView{user: user, filter: filter, reader: c.host.ForReader(user.id, filter)}
	switch err := r.view.reader.Check(); {
	case errors.Is(err, module.ErrMayNotSubscribe), errors.Is(err, module.ErrCallerGone):
		return errNotBySubject
	case err != nil: // no authorizer can answer
		return err
	}
	who, err := c.identity()
	if err != nil {
		return err
	}
	// The server sends responses to any subject that a request names, so this one must not be guessable.
	settings := loginKey{inboxPrefix: module.ReaderInbox + "." + rand.Text()[:16], domain: user.domain}
	r.client, err = c.logins.makeRoomFor(who, func() (*client, error) {
		return connectWith(c.host, r.view.reader.InProcessConn, identity{loginKey: settings})
	})
	if err != nil {
		return errUnavailable
	}
	defer r.client.close()
	detach := context.AfterFunc(user.alive, func() { r.client.end(context.Cause(user.alive)) })
	defer detach()
	return r.serve(c)
}

// admit judges the outcome of a request for a stream's info.
func (v *subjectView) admit(stream string, info *nats.StreamInfo, err error) error {
	switch {
	case v.user.alive.Err() != nil:
		return context.Cause(v.user.alive)
	case err == nil && hasLeader(info):
		if info.Config.Name != stream || info.Config.Metadata[api.ReadBySubjectKey] != "true" {
			return errNotBySubject
		}
		return v.explain(v.reader.Check())
	case err == nil, isOutage(err) && !lacksJetStream(err):
		return errUnavailable
	}
	return errNotBySubject
}

func lacksJetStream(err error) bool {
	code := problemOf(err).ErrCode
	return code == api.ErrNotEnabled.Code || code == api.ErrNotEnabledForAccount.Code
}

// explain returns the problem for an error of Reader.Check, and any other error as it is.
func (v *subjectView) explain(err error) error {
	switch {
	case errors.Is(err, module.ErrMayNotSubscribe):
		return failure(http.StatusForbidden, "Permissions %s", subscriptionTo(v.filter))
	case errors.Is(err, module.ErrCallerGone):
		<-v.user.alive.Done() // the reason is on its way
		return context.Cause(v.user.alive)
	}
	return err
}

// recheck fails if the user may no longer see the stream's messages up to a sequence. The stream's info is younger
// than such a message, so none that is stored after the removal of the key gets through.
func (r *streamReader) recheck(ctx context.Context, sequence uint64) error {
	if r.view == nil {
		return nil
	}
	if err := r.refreshInfo(ctx, sequence); err != nil {
		return err
	}
	return r.view.explain(r.view.reader.Check())
}

// show calls take with what the user gets of a delivery.
func (r *streamReader) show(ctx context.Context, m *nats.Msg, take func([]*nats.Msg)) error {
	if r.view == nil {
		take([]*nats.Msg{m})
		return nil
	}
	stored := transform.Message{Subject: []byte(m.Subject), Header: encodeHeader(m.Header), Payload: m.Data}
	err := r.view.reader.Deliver(ctx, stored, func(outputs []transform.Message) {
		parts := make([]*nats.Msg, len(outputs))
		for i, output := range outputs {
			parts[i] = &nats.Msg{Subject: string(output.Subject), Data: output.Payload}
			parts[i].Header, _ = nats.DecodeHeadersMsg(repairHeader(output.Header)) // it decodes once it is repaired
		}
		take(parts)
	})
	transformFailed := err != nil && !errors.Is(err, module.ErrMayNotSubscribe) && !errors.Is(err, module.ErrCallerGone)
	if transformFailed {
		return r.noteMiss()
	}
	return r.view.explain(err)
}

// encodeHeader returns a header block, or nil without headers.
func encodeHeader(header nats.Header) []byte {
	if len(header) == 0 {
		return nil
	}
	block := []byte(headerVersion + crlf)
	for _, name := range slices.Sorted(maps.Keys(header)) {
		for _, value := range header[name] {
			block = fmt.Appendf(block, "%s: %s\r\n", name, value)
		}
	}
	return append(block, crlf...)
}
