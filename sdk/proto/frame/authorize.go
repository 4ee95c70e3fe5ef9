package frame

import "github.com/trellismq/trellis/sdk/auth"

func authorizeRequest(r *fieldCodec, q *auth.Request) {
	r.textsFrom(1, (*string)(&q.Action), &q.Subject)
	r.flag(3, &q.Wildcard)
	r.textsFrom(4, &q.Queue, &q.User, &q.Account)
	r.texts(7, &q.Tags)
	r.textsFrom(8, &q.Topic, &q.ClientID)
}

func decision(r *fieldCodec, d *auth.Decision) {
	integer(r, 1, &d.Outcome)
	r.text(2, &d.Detail)
}
