//go:build !slim

package expression

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"

	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/jsonindex"
	"github.com/trellismq/trellis/sdk/transform"
)

// Scope evaluates programs for one message at a time. It is not safe for concurrent use.
type Scope struct {
	message  transform.Message
	identity *transform.Identity
	cost     int64
	limit    int64

	frame    interpreter.ExecutionFrame
	stack    []ref.Val // the arguments of the calls in progress
	document jsonindex.Document
	// The variables are nil until a program reads them.
	subject, tokens, header, json, publisher ref.Val
	// Storage for the variables, to save allocations.
	headerObject, jsonObject object
	recent                   [16]ref.Val // see text
}

var scopes = sync.Pool{New: func() any {
	s := &Scope{}
	s.frame.SetScope((*activation)(s))
	return s
}}

// NewScope returns a Scope from a pool.
func NewScope() *Scope { return scopes.Get().(*Scope) }

// Release returns s to the pool.
func (s *Scope) Release() {
	s.Bind(&transform.Message{}, nil)
	s.document.Reset()
	s.headerObject = object{}
	s.jsonObject = object{}
	scopes.Put(s)
}

// Bind makes m the current message and resets the cost. The bytes of m must not change until the next Bind or Release.
// If publisher is nil, the fields of that variable are empty.
func (s *Scope) Bind(m *transform.Message, publisher *transform.Identity) {
	s.message = *m
	s.identity = publisher
	s.cost = 0
	s.limit = min(baseLimit+limitPerByte*int64(len(m.Header)+len(m.Payload)), CostLimit)
	s.subject = nil
	s.tokens = nil
	s.header = nil
	s.json = nil
	s.publisher = nil
}

// LowerLimit ends evaluations at the given cost at the latest, until the next Bind.
func (s *Scope) LowerLimit(cost int) { s.limit = min(s.limit, int64(cost)) }

// Cost returns the units of [CostLimit] that were used since Bind.
func (s *Scope) Cost() int { return int(min(s.cost, s.limit)) }

// Test evaluates a condition.
func (s *Scope) Test(p *Program) (bool, error) {
	result, err := s.evaluate(p)
	if err != nil {
		return false, err
	}
	holds, ok := result.(types.Bool)
	if !ok {
		return false, fmt.Errorf("the result is of type %s, want bool", result.Type().TypeName())
	}
	return bool(holds), nil
}

// Append evaluates a program of [CompileText] or [CompilePayload], and appends its result to dst.
func (s *Scope) Append(dst []byte, p *Program) (extended []byte, err error) {
	result, err := s.evaluate(p)
	if err != nil {
		return dst, err
	}
	defer func() {
		if s.cost > s.limit {
			_ = recover()
			extended = dst
			err = ErrCostLimit
		}
	}()
	return s.encode(dst, result, p.result)
}

func (s *Scope) evaluate(p *Program) (ref.Val, error) {
	if p.literal != nil {
		return p.literal, nil
	}
	result, _, err := p.plan.Eval(&s.frame)
	if err == nil {
		return result, nil
	}
	clear(s.stack)
	s.stack = s.stack[:0]
	if s.cost > s.limit {
		return nil, ErrCostLimit
	}
	return nil, redact.Quoting(errors.New(shortLine(err.Error())), "the expression has failed")
}

// shortLine shortens an error text that may quote a message, and removes its control characters.
func shortLine(text string) string {
	const longest = 200
	if len(text) > longest {
		text = text[:longest] + "..."
	}
	return printable.Line(text)
}

// activation resolves the variables of a Scope.
type activation Scope

// scopeVariable resolves to the Scope. It is not a valid identifier, so an expression cannot name it.
const scopeVariable = "@scope"

func scopeOf(frame *interpreter.ExecutionFrame) *Scope {
	if a, ok := frame.Scope().(*activation); ok {
		return (*Scope)(a)
	}
	s, _ := frame.ResolveName(scopeVariable)
	return s.(*Scope)
}

func (*activation) Parent() interpreter.Activation { return nil }

func (a *activation) ResolveName(name string) (any, bool) {
	s := (*Scope)(a)
	switch name {
	case scopeVariable:
		return s, true
	case "subject":
		return s.load(&s.subject, (*Scope).loadSubject), true
	case "tokens":
		return s.load(&s.tokens, (*Scope).loadTokens), true
	case "header":
		return s.load(&s.header, (*Scope).loadHeader), true
	case "json":
		return s.load(&s.json, (*Scope).loadJSON), true
	case "publisher":
		return s.load(&s.publisher, (*Scope).loadPublisher), true
	}
	return nil, false
}

func (s *Scope) load(variable *ref.Val, read func(*Scope) ref.Val) ref.Val {
	if *variable == nil {
		*variable = read(s)
	}
	return *variable
}

func (s *Scope) loadSubject() ref.Val { return s.text(s.message.Subject) }

func (s *Scope) loadTokens() ref.Val {
	s.charge(int64(bytes.Count(s.message.Subject, []byte{'.'})))
	return types.NewStringList(types.DefaultTypeAdapter, strings.Split(string(s.message.Subject), "."))
}

func (s *Scope) loadHeader() ref.Val {
	s.headerObject = object{scope: s, source: fromHeader}
	return &s.headerObject
}

func (s *Scope) loadJSON() ref.Val {
	s.charge(int64(len(s.message.Payload) / (4 * bytesPerUnit)))
	root, err := s.document.Parse(s.message.Payload)
	switch {
	case err != nil:
		return types.NewErr("the payload is not JSON: %v", err)
	case root.Kind() == jsonindex.Object:
		s.jsonObject = object{scope: s, source: fromJSON, json: root}
		return &s.jsonObject
	}
	return s.decode(root)
}

// publisherFields are the fields of the variable publisher.
var publisherFields = []string{"user", "account", "tags", "address", "client_id"}

func (s *Scope) loadPublisher() ref.Val {
	var who transform.Identity
	if s.identity != nil {
		who = *s.identity
	}
	return &object{scope: s, members: []member{
		{name: "user", value: types.String(who.User)},
		{name: "account", value: types.String(who.Account)},
		{name: "tags", value: types.NewStringList(types.DefaultTypeAdapter, who.Tags)},
		{name: "address", value: types.String(who.Address)},
		{name: "client_id", value: types.String(who.ClientID)},
	}}
}

// text copies bytes of the message into a string. Subjects and header values tend to repeat, so it reuses recent ones.
func (s *Scope) text(b []byte) ref.Val {
	const longestReused = 64
	s.chargeBytes(len(b))
	if len(b) == 0 || len(b) > longestReused {
		return types.String(b)
	}
	slot := &s.recent[(len(b)+int(b[0])+int(b[len(b)-1]))%len(s.recent)]
	if known, _ := (*slot).(types.String); string(known) != string(b) {
		*slot = types.String(b)
	}
	return *slot
}

// decode converts a JSON value. The contents of arrays and objects are converted when they are read.
func (s *Scope) decode(v jsonindex.Value) ref.Val {
	switch v.Kind() {
	case jsonindex.False:
		return types.False
	case jsonindex.True:
		return types.True
	case jsonindex.Number:
		s.chargeBytes(len(v.Raw()))
		if n, ok := v.Int(); ok && string(v.Raw()) != "-0" {
			return types.Int(n)
		}
		s.charge(floatCost(v.Raw()))
		return &number{types.Double(v.Float()), v.Raw()}
	case jsonindex.String:
		s.chargeBytes(len(v.Raw()))
		return s.text(v.ExactText())
	case jsonindex.Array:
		s.charge(2)
		return &array{scope: s, json: v}
	case jsonindex.Object:
		s.charge(2)
		return &object{scope: s, source: fromJSON, json: v}
	}
	return types.NullValue
}

// floatCost allows for the slow path of strconv, which only long numbers and extreme exponents take.
func floatCost(number []byte) int64 {
	const shortNumber, slowPath = 20, 500
	exponent := bytes.IndexAny(number, "eE")
	if len(number) > shortNumber || exponent >= 0 && len(number)-exponent > 4 {
		return slowPath
	}
	return 1
}
