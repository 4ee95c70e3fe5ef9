package wasm

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/internal/base/password"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/proto/frame"
)

// appeal is how a guest asks the broker for what every driver can ask of sdk/host. What of that is granted is for the host to say. It returns how long the answer
// is, which the guest then fetches.
func appeal(i *instance, stack []uint64) {
	var a frame.Appeal
	var r frame.Ruling
	if r.Failure = frame.ReadAppeal(i.piece(stack[0], stack[1]), &a); r.Failure == nil {
		r.Failure = i.rule(&a, &r)
	}
	if r.Failure != nil && !errors.Is(r.Failure, host.ErrNotGranted) && !isBadHash(r.Failure) {
		i.serviceFailed = true
	}
	i.ruling = frame.AppendRuling(i.ruling[:0], a.Call, &r)
	stack[0] = uint64(len(i.ruling))
}

// fetch copies the last answer to an appeal into memory of the guest.
func fetch(i *instance, stack []uint64) {
	copy(i.piece(stack[0], uint64(len(i.ruling))), i.ruling)
	i.ruling = i.ruling[:0]
}

func (i *instance) rule(a *frame.Appeal, r *frame.Ruling) (err error) {
	h := i.seat.host
	switch a.Call {
	case frame.Announce:
		if i.program.script != nil {
			i.announced = append(i.announced, a.Change)
		} else {
			err = h.Announce(a.Change)
		}
	case frame.Server:
		r.Server, err = h.Server()
	case frame.Ask:
		ctx, cancel := context.WithDeadline(i.calling, i.deadline)
		defer cancel()
		r.Data, err = h.Ask(ctx, a.Request)
	case frame.Sign:
		r.Data, err = h.Sign(a.Data)
	case frame.Seal:
		r.Data, err = h.Seal(a.Data, a.Key)
	case frame.Unseal:
		r.Data, err = h.Unseal(a.Data, a.Key)
	case frame.Lookup:
		r.Data, r.Found, err = host.ServicesOf(h).Lookup(i.calling, a.Bucket, a.Key)
	case frame.Increment:
		r.Count, err = host.ServicesOf(h).Increment(i.calling, a.Key, a.Delta, a.TTL)
	case frame.SHA256, frame.HMAC, frame.VerifyPassword:
		err = i.compute(a, r)
	default:
		err = fmt.Errorf("unknown host call %s", a.Call)
	}
	return err
}

// compute does the cryptography of an authenticator. No fuel pays for it, so a transform, which a tenant may own, is
// refused.
func (i *instance) compute(a *frame.Appeal, r *frame.Ruling) (err error) {
	if i.seat.contract != frame.Auth {
		return fmt.Errorf("%w: only an authenticator can call %s", host.ErrNotGranted, a.Call)
	}
	switch a.Call {
	case frame.SHA256:
		sum := sha256.Sum256(a.Data)
		r.Data = sum[:]
	case frame.HMAC:
		mac := hmac.New(sha256.New, []byte(a.Key))
		mac.Write(a.Data)
		r.Data = mac.Sum(nil)
	default:
		r.Found, err = password.VerifyContext(i.calling, a.Key, string(a.Data))
	}
	return err
}

// isBadHash reports whether a verification has failed for a reason that does not pass.
func isBadHash(err error) bool {
	return errors.Is(err, password.ErrUnknown) || errors.Is(err, password.ErrTooCostly)
}
