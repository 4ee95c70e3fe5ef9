package streaming

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/plugins/engine"
)

func (s *Server) startNode(context.Context, *engine.Engine) error {
	return errors.New("stan: clustering is not supported")
}
func (s *Server) describeNode(*Status)    {}
func (s *Server) followerLocked() backend { return nil }
