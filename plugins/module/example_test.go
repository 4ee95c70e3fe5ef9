package module_test

import (
	"context"
	"fmt"
	"log"

	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/option"
)

// A module with one option and one component, in an embedded server. A daemon passes it to program.Main instead.
func Example() {
	greeting := option.Text("greeting").Default("hello").Doc("What to print at the start.")
	greeter := module.Module{
		Name:    "greeter",
		Options: option.NewTable(greeting),
		New: func(h *module.Host) []module.Component {
			return []module.Component{{
				Start: func(_ context.Context, o *config.Options) error {
					fmt.Println(greeting.Get(h.Settings(o)))
					return nil
				},
				Stop: func(context.Context) { fmt.Println("goodbye") },
			}}
		},
	}

	server, err := program.New(program.Options{
		Modules: []module.Module{greeter},
		Config:  `listen: "127.0.0.1:-1", modules { greeter { greeting: "good morning" } }`,
	})
	if err != nil {
		log.Fatal(err)
	}
	if err := server.Start(); err != nil {
		log.Fatal(err)
	}
	server.Shutdown()
	// Output:
	// good morning
	// goodbye
}
