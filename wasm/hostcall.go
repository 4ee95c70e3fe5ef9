package wasm

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/internal/base/password"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/proto/frame"
)

// hostCall implements the import "host", through which a guest calls sdk/host. The host enforces the grants. It returns
// the length of the response, which the guest then fetches.
func hostCall(i *instance, stack []uint64) {
	var a frame.Appeal
	var r frame.Ruling
	r.Failure = frame.ReadAppeal(i.memoryAt(stack[0], stack[1]), &a)
	if r.Failure == nil {
		r.Failure = i.serveHostCall(&a, &r)
	}
	if r.Failure != nil && !errors.Is(r.Failure, host.ErrNotGranted) && !isBadHash(r.Failure) {
		i.serviceFailed = true
	}
	if host.IsOutage(r.Failure) {
		i.outage = r.Failure
	}
	i.hostResponse = frame.AppendRuling(i.hostResponse[:0], a.Call, &r)
	stack[0] = uint64(len(i.hostResponse))
}

// fetch copies the response of the last host call into the guest's memory.
func fetch(i *instance, stack []uint64) {
	copy(i.memoryAt(stack[0], uint64(len(i.hostResponse))), i.hostResponse)
	i.hostResponse = i.hostResponse[:0]
}

func (i *instance) serveHostCall(a *frame.Appeal, r *frame.Ruling) (err error) {
	h := i.hostState.host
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
	case frame.SHA256, frame.HMAC, frame.VerifyPassword, frame.TopicLevel, frame.KeyToken:
		err = i.compute(a, r)
	default:
		err = fmt.Errorf("unknown host call %s", a.Call)
	}
	return err
}

// The fuel of a digest, which takes about as long as that much of the guest's own code.
const digestFuel, digestFuelPerByte = 5000, 20

// compute does a guest's cryptography and encodings. A transform, which a tenant may own, pays with fuel. It cannot
// verify a password, whose cost is not known in advance.
func (i *instance) compute(a *frame.Appeal, r *frame.Ruling) (err error) {
	if i.hostState.contract != frame.Auth {
		if a.Call == frame.VerifyPassword {
			return fmt.Errorf("%w: only an authenticator can call %s", host.ErrNotGranted, a.Call)
		}
		i.spend(digestFuel + digestFuelPerByte*int64(len(a.Key)+len(a.Data)))
	}
	switch a.Call {
	case frame.SHA256:
		sum := sha256.Sum256(a.Data)
		r.Data = sum[:]
	case frame.HMAC:
		mac := hmac.New(sha256.New, []byte(a.Key))
		mac.Write(a.Data)
		r.Data = mac.Sum(nil)
	case frame.TopicLevel:
		r.Data = []byte(auth.TopicLevel(string(a.Data)))
	case frame.KeyToken:
		r.Data = []byte(auth.KeyToken(string(a.Data)))
	default:
		r.Found, err = password.VerifyContext(i.calling, a.Key, string(a.Data))
	}
	return err
}

// spend takes fuel for the work of a host function, and ends the call if there is too little.
func (i *instance) spend(fuel int64) {
	i.counter.Set(i.counter.Get() - uint64(fuel))
	if i.left() < 0 {
		panic(ErrFuel)
	}
}

// isBadHash reports whether a verification has failed permanently, because of the hash.
func isBadHash(err error) bool {
	return errors.Is(err, password.ErrUnknown) || errors.Is(err, password.ErrTooCostly)
}
