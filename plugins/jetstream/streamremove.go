package jetstream

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// deleteStream answers STREAM.DELETE.
func (r *request) deleteStream(answer *api.SuccessResponse) error {
	if !api.Blank(r.body) {
		return api.ErrNotEmptyRequest
	}
	r.account.changing.Lock()
	defer r.account.changing.Unlock()
	answer.Success = true
	return r.account.delete(r, r.args[0])
}

// delete deletes a stream, served or offline, with its consumers. The caller holds a.changing.
func (a *account) delete(r *request, name string) error {
	if found, err := a.discard(r, name); found {
		return err
	}
	s, err := a.stream(name)
	if err != nil {
		return err
	}
	if err := s.engine.Delete(r); err != nil {
		return clientError(err, api.ErrStreamDelete)
	}
	s.consumers.drop()
	s.copying.end()
	s.close()
	a.remove(s)
	s.tellAction("DELETED", "delete")
	return nil
}

// purgeStream answers STREAM.PURGE.
func (r *request) purgeStream(answer *api.PurgeResponse) error {
	var asked api.PurgeRequest
	if err := r.options(&asked); err != nil {
		return err
	}
	if asked.Seq > 0 && asked.Keep > 0 {
		return api.ErrBadRequest
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	c := s.configuration()
	switch {
	case c.Sealed:
		return api.ErrStreamSealed
	case c.DenyPurge:
		return api.ErrStreamPurgeFailed.With("stream purge not permitted")
	case asked.Subject == ">":
		asked.Subject = ""
	}
	answer.Purged, err = s.engine.Purge(r, engine.Purge{Filter: asked.Subject, Before: asked.Seq, Keep: asked.Keep})
	if err != nil {
		return clientError(err, api.ErrStreamPurgeFailed)
	}
	answer.Success = true
	return nil
}

// deleteMessage answers STREAM.MSG.DELETE.
func (r *request) deleteMessage(answer *api.SuccessResponse) error {
	if api.Blank(r.body) {
		return api.ErrBadRequest
	}
	var asked api.MsgDeleteRequest
	if err := r.decode(&asked); err != nil {
		return err
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	c := s.configuration()
	switch {
	case c.Sealed:
		return api.ErrStreamSealed
	case c.DenyDelete:
		return api.ErrStreamMsgDeleteFailed.With("message delete not permitted")
	}
	before := s.engine.State()
	err = s.engine.Remove(r, asked.Seq, !asked.NoErase)
	if errors.Is(err, engine.ErrNotFound) {
		return notThere(c.Storage, asked.Seq, before)
	}
	if err != nil {
		return clientError(err, api.ErrStreamMsgDeleteFailed)
	}
	answer.Success = true
	return nil
}

// notThere says, as the stores of nats-server do, that a message cannot be deleted because there is none.
func notThere(kind api.Storage, seq uint64, state engine.State) error {
	switch {
	case kind == api.FileStorage && seq < max(state.First, 1):
		return api.ErrStreamMsgDeleteFailed.With("no message found")
	case kind == api.FileStorage && seq > state.Last:
		return api.ErrStreamMsgDeleteFailed.With("stream store EOF")
	}
	return api.ErrSequenceNotFound.With(fmt.Sprint(seq))
}
