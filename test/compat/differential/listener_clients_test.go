package differential

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nkeys"
)

// A loginClient tries one login. Stock clients cannot play a leaf node, or send a password without a name.
type loginClient struct {
	tls            *tls.Config // nil for a plain connection
	user, password string
	key            nkeys.KeyPair
	token, jwt     string        // the JWT is a bearer token
	proxy          nkeys.KeyPair // signs the nonce as a trusted proxy does
}

// logIn returns nil if the server admits a connection of the given type.
func (c loginClient) logIn(connectionType, address string) error {
	socket, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer socket.Close()
	_, err = c.logInOn(socket, connectionType)
	return err
}

// logInOn is logIn on a socket that stays open. It returns the stream of the protocol.
func (c loginClient) logInOn(socket net.Conn, connectionType string) (io.ReadWriter, error) {
	socket.SetDeadline(time.Now().Add(time.Minute))
	secured := socket
	if c.tls != nil {
		secured = tls.Client(socket, c.tls)
	}
	switch connectionType {
	case "STANDARD", "LEAFNODE":
		return secured, c.logInNATS(socket, secured)
	case "MQTT":
		return secured, c.logInMQTT(secured)
	}
	paths := map[string]string{"WEBSOCKET": "/", "LEAFNODE_WS": "/leafnode", "MQTT_WS": "/mqtt"}
	framed, err := upgradeToWebSocket(secured, paths[connectionType])
	if err != nil {
		return nil, err
	}
	if connectionType == "MQTT_WS" {
		return framed, c.logInMQTT(framed)
	}
	return framed, c.logInNATS(framed, framed)
}

func (c loginClient) logInNATS(greeting io.Reader, conn io.ReadWriter) error {
	line, err := bufio.NewReader(greeting).ReadString('\n')
	if err != nil {
		return err
	}
	var info struct{ Nonce string }
	if err := json.Unmarshal([]byte(strings.TrimPrefix(line, "INFO ")), &info); err != nil {
		return err
	}
	connect := map[string]any{"user": c.user, "pass": c.password, "name": rand.Text(), "verbose": false}
	if c.key != nil {
		signature, _ := c.key.Sign([]byte(info.Nonce))
		connect["nkey"], _ = c.key.PublicKey()
		connect["sig"] = base64.RawURLEncoding.EncodeToString(signature)
	}
	if c.proxy != nil {
		signature, _ := c.proxy.Sign([]byte(info.Nonce))
		connect["proxy_sig"] = base64.RawURLEncoding.EncodeToString(signature)
	}
	connect["auth_token"] = c.token
	connect["jwt"] = c.jwt
	document, _ := json.Marshal(connect)
	if _, err := fmt.Fprintf(conn, "CONNECT %s\r\nPING\r\n", document); err != nil {
		return err
	}
	return awaitPong(conn)
}

func awaitPong(conn io.Reader) error {
	for in := bufio.NewReader(conn); ; {
		switch line, err := in.ReadString('\n'); {
		case err != nil:
			return err
		case strings.HasPrefix(line, "-ERR"):
			return errors.New(strings.TrimSpace(line))
		case line == "PONG\r\n":
			return nil
		}
	}
}

func (c loginClient) logInMQTT(conn io.ReadWriter) error {
	const cleanSession, hasPassword, hasUser = 0x02, 0x40, 0x80
	flags, payload := byte(cleanSession), mqttString(rand.Text())
	if secret := c.token + c.jwt; secret != "" {
		c.user = "anyone"
		c.password = secret
	}
	if c.user != "" {
		flags |= hasUser
		payload = append(payload, mqttString(c.user)...)
	}
	if c.password != "" {
		flags |= hasPassword
		payload = append(payload, mqttString(c.password)...)
	}
	body := slices.Concat(mqttString("MQTT"), []byte{4, flags, 0, 0}, payload)
	header := binary.AppendUvarint([]byte{mqttConnect << 4}, uint64(len(body)))
	if _, err := conn.Write(append(header, body...)); err != nil {
		return err
	}
	var ack [4]byte
	if _, err := io.ReadFull(conn, ack[:]); err != nil {
		return err
	}
	if ack[0] != mqttConnAck<<4 || ack[3] != 0 {
		return fmt.Errorf("CONNACK %v", ack)
	}
	return nil
}

// post returns the status of a request that has the credentials for both the HTTP API and the console.
func (c loginClient) post(address, path string) (int, error) {
	scheme := "http://"
	if c.tls != nil {
		scheme = "https://"
	}
	body, _ := json.Marshal(map[string]string{"user": c.user, "password": c.password})
	request, err := http.NewRequest(http.MethodPost, scheme+address+path, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	request.Header.Set("Content-Type", "application/json")
	if c.user != "" || c.password != "" {
		request.SetBasicAuth(c.user, c.password)
	}
	response, err := (&http.Transport{TLSClientConfig: c.tls, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return 0, err
	}
	return response.StatusCode, response.Body.Close()
}

// webSocketFrames reads and writes the payloads of frames below 64 KiB.
type webSocketFrames struct {
	out     io.Writer
	in      *bufio.Reader
	pending bytes.Buffer
}

func upgradeToWebSocket(conn net.Conn, path string) (*webSocketFrames, error) {
	request := "GET " + path + " HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\n"
	if path == "/mqtt" {
		request += "Sec-WebSocket-Protocol: mqtt\r\n"
	}
	if _, err := io.WriteString(conn, request+"\r\n"); err != nil {
		return nil, err
	}
	in := bufio.NewReader(conn)
	response, err := http.ReadResponse(in, nil)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusSwitchingProtocols {
		return nil, errors.New(response.Status)
	}
	return &webSocketFrames{out: conn, in: in}, nil
}

const (
	binaryFrame, closeFrame = 0x82, 0x88
	maskBit, lengthFollows  = 0x80, 126
)

func (w *webSocketFrames) Write(p []byte) (int, error) {
	header := []byte{binaryFrame, maskBit | byte(len(p))}
	if len(p) >= lengthFollows {
		header = binary.BigEndian.AppendUint16([]byte{binaryFrame, maskBit | lengthFollows}, uint16(len(p)))
	}
	zeroMask := make([]byte, 4)
	_, err := w.out.Write(slices.Concat(header, zeroMask, p))
	return len(p), err
}

func (w *webSocketFrames) Read(p []byte) (int, error) {
	for w.pending.Len() == 0 {
		var header [2]byte
		if _, err := io.ReadFull(w.in, header[:]); err != nil {
			return 0, err
		}
		if header[0] == closeFrame {
			return 0, io.EOF
		}
		length := uint16(header[1])
		if length == lengthFollows {
			if err := binary.Read(w.in, binary.BigEndian, &length); err != nil {
				return 0, err
			}
		}
		if _, err := io.CopyN(&w.pending, w.in, int64(length)); err != nil {
			return 0, err
		}
	}
	return w.pending.Read(p)
}
