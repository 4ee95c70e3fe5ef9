//go:build integration

package churn

import (
	"os"
	"testing"

	"github.com/trellismq/trellis/test/kit/testrun"
)

func TestMain(m *testing.M) { os.Exit(testrun.InMemory(m.Run)) }
