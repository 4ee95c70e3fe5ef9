//go:build integration

package streams

import (
	"os"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestMain(m *testing.M) { os.Exit(server.MainReplaying(m)) }
