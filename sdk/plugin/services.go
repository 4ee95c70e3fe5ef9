package plugin

import (
	"context"
	"fmt"
	"time"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"google.golang.org/protobuf/types/known/durationpb"
)

var (
	_ host.Services         = (*remoteHost)(nil)
	_ host.PasswordVerifier = (*remoteHost)(nil)
)

// callKey is the context key of the number of an Authenticate call.
type callKey struct{}

// accountKey is the context key of the account whose batch is being transformed.
type accountKey struct{}

// accountOf returns the account of a Transform call. The broker sends it to every transform that has a grant.
func accountOf(ctx context.Context) string {
	account, _ := ctx.Value(accountKey{}).(string)
	return account
}

var errNoBatch = fmt.Errorf("%w: the driver has no grant, or the context is not a call's", host.ErrNotGranted)

// Lookup implements host.Services.
func (h *remoteHost) Lookup(ctx context.Context, bucket, key string) ([]byte, bool, error) {
	m := &pluginpb.Lookup{Account: accountOf(ctx), Bucket: []byte(bucket), Key: []byte(key)}
	m.Call, _ = ctx.Value(callKey{}).(uint64)
	if m.Account == "" && m.Call == 0 {
		return nil, false, errNoBatch
	}
	answer, err := h.call(ctx, &pluginpb.Request{Request: &pluginpb.Request_Lookup{Lookup: m}})
	return answer.GetData(), answer.GetFound(), err
}

// Increment implements host.Services.
func (h *remoteHost) Increment(ctx context.Context, key string, delta int64, ttl time.Duration) (int64, error) {
	m := &pluginpb.Increment{Account: accountOf(ctx), Key: []byte(key), Delta: delta, Ttl: durationpb.New(ttl)}
	if m.Account == "" && ctx.Value(callKey{}) == nil {
		return 0, errNoBatch
	}
	answer, err := h.call(ctx, &pluginpb.Request{Request: &pluginpb.Request_Increment{Increment: m}})
	return answer.GetCount(), err
}

// VerifyPassword implements host.PasswordVerifier.
func (h *remoteHost) VerifyPassword(ctx context.Context, hash, password string) (bool, error) {
	m := &pluginpb.VerifyPassword{Hash: []byte(hash), Password: []byte(password)}
	answer, err := h.call(ctx, &pluginpb.Request{Request: &pluginpb.Request_VerifyPassword{VerifyPassword: m}})
	return answer.GetFound(), err
}
