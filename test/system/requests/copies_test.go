//go:build integration

package requests

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// The kinds in this file bring a stream from elsewhere: from a snapshot, a migration or a mirror's upstream.

const (
	copiedMessages = `[{"Seq":1,"Time":1600000000000000000,"Subject":"eA==","Payload":"eA=="},
		{"Seq":3,"Time":1600000000000000001,"Subject":"eA=="}]`
	copiedPosition = `"config":{"durable_name":"C","ack_policy":"explicit","max_deliver":5},"name":"C",
		"delivered":{"consumer_seq":3,"stream_seq":3},"ack_floor":{"consumer_seq":1,"stream_seq":1},
		"num_ack_pending":1,"num_redelivered":1,"num_pending":0,"created":"` + sampleTime + `"`
	validBatch    = `{"Messages":` + copiedMessages + `,"End":4,"EndTime":1600000000000000002}`
	validRestore  = `{"config":` + plainStream + `}`
	validSnapshot = `{"State":{"messages":2,"first_seq":1,"last_seq":4,"consumer_count":1},
		"Messages":` + copiedMessages + `,"Name":"C",
		"Consumer":{"config":{"durable_name":"C","ack_policy":"explicit","backoff":[1000000]},"state":{
			"delivered":{"consumer_seq":3,"stream_seq":3},"ack_floor":{"consumer_seq":1,"stream_seq":1},
			"pending":{"3":{"Sequence":2,"Timestamp":1600000000000000000}},"redelivered":{"3":1}}}}`
)

func copyKinds() []kind {
	use := func(s *site) {
		s.useStream()
		s.useConsumer("T#.C")
	}
	fill := func(s *site) {
		newClosedCopy(s)
		s.require(sendBatch(s, validBatch))
	}
	prepare := fieldsOf[transfer.PrepareRequest]()
	// CHECK covers the configuration of a consumer.
	delete(prepare.(object)["consumers"].([]document)[0].(object), "config")
	return []kind{
		kind{
			name: "STREAM.RESTORE.T#", valid: validRestore, fields: fieldsOf[api.RestoreRequest](),
			send: func(s *site, body string) error { return restore(s, body, validSnapshot) },
		}.then(use),
		kind{
			name: "snapshot", valid: validSnapshot, fields: object{"State": fieldsOf[api.StreamState]()},
			send: func(s *site, body string) error { return restore(s, s.expand(validRestore), body) },
		}.then(use),
		kind{name: "tar", valid: `{"name":"T#","first_seq":2,"created":"` + sampleTime + `"}`, send: restoreTar}.
			then(use),
		apiKind("STREAM.RESTORE.T#.CHECK", `{"config":`+plainStream+`,"consumers":[{"name":"C"}]}`,
			fieldsOf[transfer.CheckRequest]()),
		kind{name: "STREAM.RESTORE.T#.WRITE", valid: validBatch, fields: fieldsOf[transfer.Batch](), send: sendBatch}.
			after(newClosedCopy).then(openCopy).then(use),
		apiKind("STREAM.RESTORE.T#.PREPARE", `{"replace":true,"consumers":[{`+copiedPosition+`}],
			"followers":[{"stream":"F","origin":{"name":"T#"},"seq":1}],"settled":{"floor":1,"redelivered":1}}`,
			prepare).after(fill).then(openCopy).then(use),
		apiKind("STREAM.RESTORE.T#.OPEN", `{"expect":{"origin":"old","closed":true,"first_seq":1}}`,
			fieldsOf[transfer.OpenRequest]()).after(newClosedCopy).then(use),
		{name: "upstream", valid: "{" + copiedPosition + "}", fields: fieldsOf[api.Response](), send: answerMirror},
	}
}

func restore(s *site, request, snapshot string) error {
	var content struct {
		State, Consumer json.RawMessage
		Name            string
		Messages        []transfer.Message
	}
	if err := json.Unmarshal([]byte(snapshot), &content); err != nil {
		return err // the format cannot express it
	}
	var data bytes.Buffer
	w := must(archive.NewWriter(&data, content.State))
	s.require(w.Consumer(content.Name, content.Consumer))
	for _, m := range content.Messages {
		s.require(w.Message(&archive.Item{Name: string(m.Subject), Seq: m.Seq, Time: m.Time, Payload: m.Payload}))
	}
	s.require(w.Close())
	return upload(s, request, data.String())
}

// restoreTar restores a snapshot in the older format, which has the stream's configuration.
func restoreTar(s *site, config string) error {
	var data bytes.Buffer
	frames := s2.NewWriter(&data, s2.WriterConcurrency(1))
	files := tar.NewWriter(frames)
	s.require(files.WriteHeader(&tar.Header{Name: "meta.inf", Size: int64(len(config))}))
	_, err := files.Write([]byte(config))
	s.require(errors.Join(err, files.Close(), frames.Close()))
	return upload(s, s.expand(validRestore), data.String())
}

func upload(s *site, request, snapshot string) error {
	var response api.RestoreResponse
	m := s.request(s.app, "$JS.API.STREAM.RESTORE.T#", request)
	if err := errors.Join(errorIn(m), json.Unmarshal(m.Data, &response)); err != nil {
		return err
	}
	if m := s.request(s.app, response.DeliverSubject, snapshot); len(m.Data) > 0 {
		return errors.New(string(m.Data))
	}
	return errorIn(s.request(s.app, response.DeliverSubject, ""))
}

func newClosedCopy(s *site) {
	s.require(s.call("STREAM.CREATE.T#", `{"name":"T#","subjects":["T#.>"],"num_replicas":3,"retention":"interest",
		"metadata":{"trellis.migration":"old"}}`))
}

func openCopy(s *site) {
	var open transfer.OpenRequest
	s.require(json.Unmarshal(s.request(s.app, "$JS.API.STREAM.RESTORE.T#.WRITE", "").Data, &open.Expect))
	s.require(s.call("STREAM.RESTORE.T#.OPEN", encode(open)))
}

func sendBatch(s *site, body string) (err error) {
	var batch transfer.Batch
	if err := json.Unmarshal([]byte(body), &batch); err != nil {
		return err // the format cannot express it
	}
	e := transfer.NewEncoder(nil, batch.After)
	for _, r := range batch.Removals {
		e.Remove(r)
	}
	for _, m := range batch.Messages {
		e.Message(&m)
	}
	e.End(batch.End, batch.EndTime)
	e.Commit(batch.Verify)
	for part := range transfer.Parts(e.Bytes(), 1<<19, new([]byte)) {
		err = errorIn(s.request(s.app, "$JS.API.STREAM.RESTORE.T#.WRITE", string(part)))
	}
	return err
}

// answerMirror responds to a mirror's request for a consumer, as any user can who names an external API.
func answerMirror(s *site, body string) error {
	sub := s.subscribe("api#.>")
	s.require(s.call("STREAM.CREATE.T#", `{"name":"T#","mirror":{"name":"S","external":{"api":"api#"}}}`))
	m, err := sub.NextMsg(patience)
	s.require(err)
	s.require(m.Respond([]byte(body)))
	time.Sleep(moment)
	return s.call("STREAM.INFO.T#", "")
}
