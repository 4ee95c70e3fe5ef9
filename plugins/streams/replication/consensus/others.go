package consensus

import (
	"context"
	"errors"
	"fmt"
)

// otherReplica is a Source of [Group.Others].
type otherReplica struct {
	*source
	refusal error // if set, the server is not asked
}

var errUnknownHistory = errors.New("this replica has not joined its group yet")

// Fetch implements Source. It returns no response and no error if the server has never had the group's state.
func (o otherReplica) Fetch(ctx context.Context, request []byte) ([]byte, error) {
	if o.refusal != nil {
		return nil, o.refusal
	}
	if !o.group.node.Up(o.server) {
		return nil, fmt.Errorf("server %s is offline", o.server)
	}
	response, err := o.source.Fetch(ctx, request)
	if errors.Is(err, ErrNoPeer) && o.isEmpty(ctx) {
		return nil, nil
	}
	return response, err
}

func (o otherReplica) isEmpty(ctx context.Context) bool {
	answer := o.group.ask(ctx, o.disk, Member{Server: o.server}, &frame{kind: kindProbe}, callTicks)
	if answer == nil || answer.outcome != delivered {
		return false
	}
	at, err := decodePosition(answer.position)
	return err == nil && at.index == 0
}
