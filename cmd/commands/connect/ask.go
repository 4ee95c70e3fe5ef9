package connect

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/admin"
)

// ServerFlags returns the flags that select a running server.
func ServerFlags() []cli.Flag {
	choice := &contextChoice{excludes: []string{"c", "socket"}}
	return append([]cli.Flag{
		&cli.StringFlag{Name: "socket", Sources: choice.unlessChosen("TRELLIS_ADMIN_SOCKET"), TakesFile: true,
			Usage: "admin `SOCKET` of a server on this machine"},
		&cli.StringFlag{
			Name: "c", TakesFile: true, Usage: "configuration `FILE` of a server on this machine",
		},
	}, clientFlags(choice)...)
}

// ServerHelp describes [ServerFlags] in the help of a command.
const ServerHelp = `The command connects to the server's admin_socket, or else as a client of the system account.`

// askTimeout is how long a server may take to answer.
const askTimeout = time.Minute

// Ask sends a request to a running server and decodes the response into data.
func Ask(ctx context.Context, cmd *cli.Command, verb string, request, data any) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	socket, err := adminSocket(ctx, cmd)
	if err != nil {
		return err
	}
	if socket != "" {
		return admin.Socket(socket).Exchange(ctx, verb, body, data)
	}
	return askSystem(ctx, cmd, verb, body, data)
}

// adminSocket returns the path of the socket that the flags name, or "".
func adminSocket(ctx context.Context, cmd *cli.Command) (string, error) {
	file := cmd.String("c")
	if socket := cmd.String("socket"); socket != "" || file == "" {
		return socket, nil
	}
	return configured.AdminSocket(ctx, file)
}

// askSystem sends a request as a client in the server's system account.
func askSystem(ctx context.Context, cmd *cli.Command, verb string, body []byte, data any) error {
	dialer, err := NewDialer(ctx, cmd)
	if err != nil {
		return err
	}
	nc, err := dialer.Dial(cmd.FullName())
	if err != nil {
		return err
	}
	defer nc.Close()
	m, err := nc.RequestWithContext(ctx, operatorSubject(nc, verb), body)
	if errors.Is(err, nats.ErrNoResponders) {
		return admin.NotServedError("no response: a client must be a user of the system account for this")
	}
	if err != nil {
		return err
	}
	return readResponse(m, data)
}

// readResponse reads the response of a system endpoint into data.
func readResponse(m *nats.Msg, data any) error {
	var answer struct {
		Data  json.RawMessage
		Error *struct{ Description string }
	}
	if err := json.Unmarshal(m.Data, &answer); err != nil {
		return err
	}
	if answer.Error != nil {
		return admin.ServerError(answer.Error.Description)
	}
	return read(answer.Data, data)
}

func read(text json.RawMessage, data any) error {
	if data == nil || len(text) == 0 {
		return nil
	}
	return json.Unmarshal(text, data)
}
