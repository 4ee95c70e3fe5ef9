//go:build integration

package streams

import (
	"os"
	"testing"

	"github.com/trellismq/trellis/test/kit/distant"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestMain(m *testing.M) { os.Exit(distant.Main(m, server.MainReplaying)) }
