package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/server"
	"github.com/trellismq/trellis/server/node"
	"github.com/trellismq/trellis/server/standard"
	"github.com/trellismq/trellis/test/kit/ballast"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

func main() {
	ballast.Keep()
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	hooks := node.Hooks{Provide: streamhost.EngineOpener(enginetest.Opener).Provide}
	ctx := node.WithHooks(context.Background(), hooks)
	os.Exit(program.Run(ctx, program.Process{
		Program: os.Args[0], Args: os.Args[1:], Environment: os.LookupEnv,
		Stdout: os.Stdout, Stderr: os.Stderr, Signals: signals,
	}, standard.With(server.BuiltinDrivers())...))
}
