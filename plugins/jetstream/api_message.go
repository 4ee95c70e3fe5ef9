package jetstream

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/delivery/getresponse"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/directget"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// getMessage handles STREAM.MSG.GET.
func (r *request) getMessage(response *api.MsgGetResponse) error {
	var body api.MsgGetRequest
	if err := r.decodeRequired(&body); err != nil {
		return err
	}
	if body.Batch > 0 || body.MaxBytes > 0 || body.Conflicting() || !body.Selects() {
		return api.ErrBadRequest
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	if directget.HoldsDenied(s.engine, r.header) {
		return api.ErrStreamGeneral.With(directget.DeniedReason)
	}
	var page storage.Frame
	_, err = s.engine.Get(r, directget.Lookup(&body), &page)
	if errors.Is(err, engine.ErrNotFound) {
		return api.ErrNoMessageFound
	}
	if err != nil {
		return err
	}
	m := &page.Records[0]
	response.Message = &api.StoredMsg{
		Subject: string(m.Subject), Seq: m.Seq, Header: s.ReadHeader(m.Subject, m.Header), Data: m.Payload,
		Time: time.Unix(0, m.Time).UTC(),
	}
	r.responseMark = getresponse.AppendMark(nil, getresponse.API, body.NoHeaders)
	return nil
}

// purgeStream handles STREAM.PURGE.
func (r *request) purgeStream(response *api.PurgeResponse) error {
	var body api.PurgeRequest
	if err := r.decodeOptional(&body); err != nil {
		return err
	}
	if body.Seq > 0 && body.Keep > 0 {
		return api.ErrBadRequest
	}
	s, err := r.openStream()
	if err != nil {
		return err
	}
	switch c := s.Config(); {
	case c.Sealed:
		return api.ErrStreamSealed
	case c.DenyPurge:
		return api.ErrStreamPurgeFailed.With("stream purge not permitted")
	case body.Subject == ">":
		body.Subject = ""
	}
	response.Purged, err = s.engine.Purge(r, engine.Purge{Filter: body.Subject, Before: body.Seq, Keep: body.Keep})
	if err != nil {
		return wire.ClientError(err, api.ErrStreamPurgeFailed)
	}
	response.Success = true
	return nil
}

// deleteMessage handles STREAM.MSG.DELETE.
func (r *request) deleteMessage(response *api.SuccessResponse) error {
	var body api.MsgDeleteRequest
	if err := r.decodeRequired(&body); err != nil {
		return err
	}
	s, err := r.openStream()
	if err != nil {
		return err
	}
	c := s.Config()
	switch {
	case c.Sealed:
		return api.ErrStreamSealed
	case c.DenyDelete:
		return api.ErrStreamMsgDeleteFailed.With("message delete not permitted")
	}
	before := s.engine.State()
	err = s.engine.Remove(r, body.Seq, !body.NoErase)
	if errors.Is(err, engine.ErrNotFound) {
		return noMessageToDelete(c.Storage, body.Seq, before)
	}
	if strings.HasPrefix(c.Name, "KV_") && c.MaxPerSubject != 1 { // also after an error, which may be in doubt
		s.revisionDeleted.Store(new(s.Time.Wall().UTC()))
	}
	if err != nil {
		return wire.ClientError(err, api.ErrStreamMsgDeleteFailed)
	}
	response.Success = true
	return nil
}

// noMessageToDelete returns the error that the store of nats-server gives for a sequence without a message.
func noMessageToDelete(storageType api.Storage, seq uint64, state engine.State) error {
	switch {
	case storageType == api.FileStorage && seq < max(state.First, 1):
		return api.ErrStreamMsgDeleteFailed.With("no message found")
	case storageType == api.FileStorage && seq > state.Last:
		return api.ErrStreamMsgDeleteFailed.With("stream store EOF")
	}
	return api.ErrSequenceNotFound.With(fmt.Sprint(seq))
}
