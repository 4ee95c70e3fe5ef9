//go:build wasip1

package guest

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/proto/frame"
)

// callAuthenticator dispatches a call to the open authenticator.
func callAuthenticator(q *frame.Question, r *frame.Reply) (err error) {
	ctx := context.Background()
	switch q.Call {
	case frame.Authenticate:
		r.Verdict, err = authenticator.Authenticate(ctx, q.Attempt)
	case frame.Authorize:
		var authorizer auth.Authorizer
		authorizer, err = auth.AuthorizerOf(authenticator)
		if err == nil {
			r.Decision, err = authorizer.Authorize(ctx, q.Request)
		}
	case frame.Resolve:
		r.Account, err = authenticator.Resolve(ctx, q.Account)
	case frame.Document:
		r.Document, err = authenticator.Document(ctx, q.Account)
	case frame.Save:
		r.Saved, err = authenticator.Save(ctx, q.Account, q.Document, q.Origin)
	case frame.List:
		r.Kept, err = authenticator.List(ctx)
	case frame.Delete:
		r.Deleted, err = authenticator.Delete(ctx, q.Document)
	case frame.Tick:
		err = authenticator.Tick(ctx)
	case frame.Close:
		err = authenticator.Close(ctx)
	default:
		err = fmt.Errorf("%s: %w", q.Call, errors.ErrUnsupported)
	}
	return err
}
