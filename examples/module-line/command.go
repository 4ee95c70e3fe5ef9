package line

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"
)

// commandTimeout bounds the whole of the command line-pub.
const commandTimeout = 30 * time.Second

var errUsage = errors.New("usage: line-pub [USER:PASSWORD@]HOST:PORT SUBJECT TEXT")

// publish is the command line-pub. It succeeds once the server has accepted the message. It does not speak TLS.
func publish(ctx context.Context, args []string) error {
	if len(args) != 3 {
		return errUsage
	}
	server, err := url.Parse("//" + args[0])
	if err != nil {
		return errUsage // err would show the password
	}
	user, subject := server.User.Username(), args[1]
	if strings.Contains(user+subject, " ") {
		return errors.New("the user and the subject must not contain a blank")
	}
	var lines []string
	if server.User != nil {
		password, _ := server.User.Password()
		lines = append(lines, "login "+user+" "+password)
	}
	return send(ctx, server.Host, append(lines, "pub "+subject+" "+args[2]))
}

// send sends each line, and waits for its answer.
func send(ctx context.Context, address string, lines []string) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	answers := bufio.NewReader(conn)
	for _, line := range lines {
		if _, err := fmt.Fprintf(conn, "%s\n", escape([]byte(line))); err != nil {
			return err
		}
		answer, err := answers.ReadSlice('\n')
		if err != nil {
			return fmt.Errorf("no answer from %s: %w", address, errors.Join(err, ctx.Err()))
		}
		if string(answer) != "ok\n" {
			return fmt.Errorf("the server has answered %q", answer[:len(answer)-1])
		}
	}
	return nil
}
