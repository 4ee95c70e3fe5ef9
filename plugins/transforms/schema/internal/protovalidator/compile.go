package protovalidator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/trellismq/trellis/internal/base/budget"
)

// rootName is the name under which the compiler knows the schema itself.
const rootName = "(schema)"

// Compile compiles a .proto file. open returns its imports, except those that come with Protobuf. name is the message
// type, with or without its package; it may be empty if the file declares only one at its top level. The memory
// comes from lease, which may be nil.
func Compile(
	text string, open func(name string) (string, error), name string, rejectUnknown bool, lease *budget.Lease,
) (*Validator, error) {
	var mu sync.Mutex // the compiler opens files on its own goroutines
	limits := sourceBudget{lease: lease}
	done := false
	defer func() {
		mu.Lock()
		defer mu.Unlock()
		done = true
	}()
	access := func(path string) (_ io.ReadCloser, err error) {
		mu.Lock()
		defer mu.Unlock()
		source := text
		switch {
		case done || strings.HasPrefix(path, "google/protobuf/"):
			err = errors.New("not one of the files that come with Protobuf: " + path)
		case path != rootName:
			source, err = open(path)
		}
		if err == nil {
			err = limits.spend(source)
		}
		return io.NopCloser(strings.NewReader(source)), err
	}
	compiler := protocompile.Compiler{
		Resolver: protocompile.WithStandardImports(&protocompile.SourceResolver{Accessor: access}), MaxParallelism: 1,
	}
	files, err := compiler.Compile(context.Background(), rootName)
	if err != nil {
		return nil, explain(err)
	}
	descriptor, err := findMessage(files[0], name)
	if err != nil {
		return nil, err
	}
	types := messageTypes{}
	root := types.convert(descriptor)
	mu.Lock()
	defer mu.Unlock()
	lease.Return(limits.taken - types.memory())
	return &Validator{root: root, rejectUnknown: rejectUnknown}, nil
}

func explain(err error) error {
	var located reporter.ErrorWithPos
	if !errors.As(err, &located) {
		return err
	}
	at := located.GetPosition()
	if at.Filename == rootName {
		return fmt.Errorf("line %d, column %d: %w", at.Line, at.Col, located.Unwrap())
	}
	return fmt.Errorf("%s, line %d, column %d: %w", at.Filename, at.Line, at.Col, located.Unwrap())
}

func findMessage(file protoreflect.FileDescriptor, name string) (protoreflect.MessageDescriptor, error) {
	declared := file.Messages()
	if name == "" && declared.Len() == 1 {
		return declared.Get(0), nil
	}
	for _, full := range []string{string(file.Package()) + "." + name, name} {
		if found := search(file, protoreflect.FullName(strings.TrimPrefix(full, ".")), true); found != nil {
			return found, nil
		}
	}
	names := make([]string, declared.Len())
	for i := range names {
		names[i] = string(declared.Get(i).FullName())
	}
	if name == "" {
		return nil, fmt.Errorf("the setting message must name one of its types: %.500s", strings.Join(names, ", "))
	}
	return nil, fmt.Errorf("has no message type %q, only: %.500s", name, strings.Join(names, ", "))
}

// search finds a message type in a file, and if asked in those that it imports directly.
func search(file protoreflect.FileDescriptor, name protoreflect.FullName, imports bool) protoreflect.MessageDescriptor {
	found := searchNested(file.Messages(), name)
	for i := 0; found == nil && imports && i < file.Imports().Len(); i++ {
		found = search(file.Imports().Get(i), name, false)
	}
	return found
}

func searchNested(messages protoreflect.MessageDescriptors, name protoreflect.FullName) protoreflect.MessageDescriptor {
	for i := range messages.Len() {
		m := messages.Get(i)
		if m.FullName() == name {
			return m
		}
		if found := searchNested(m.Messages(), name); found != nil {
			return found
		}
	}
	return nil
}

// messageType is a message descriptor, prepared for validation.
type messageType struct {
	name     string
	fields   map[protowire.Number]*field
	required []*field
}

// field is a declared field.
type field struct {
	name     string
	kind     protoreflect.Kind
	wire     protowire.Type
	repeated bool
	required int            // position in messageType.required, or -1
	utf8     bool           // a string that must be valid UTF-8
	message  *messageType   // for a message or group
	values   map[int32]bool // for an enum
}

// messageTypes holds the types that have been converted: *messageType and the values of enums.
type messageTypes map[protoreflect.FullName]any

func (known messageTypes) convert(descriptor protoreflect.MessageDescriptor) *messageType {
	if m, ok := known[descriptor.FullName()].(*messageType); ok {
		return m
	}
	m := &messageType{name: string(descriptor.FullName()), fields: map[protowire.Number]*field{}}
	known[descriptor.FullName()] = m
	for i := range descriptor.Fields().Len() {
		d := descriptor.Fields().Get(i)
		f := &field{
			name: string(d.Name()), kind: d.Kind(), wire: wireType(d.Kind()), required: -1,
			repeated: d.Cardinality() == protoreflect.Repeated,
			utf8:     d.Kind() == protoreflect.StringKind && d.ParentFile().Syntax() != protoreflect.Proto2,
		}
		switch d.Kind() {
		case protoreflect.MessageKind, protoreflect.GroupKind:
			f.message = known.convert(d.Message())
		case protoreflect.EnumKind:
			f.values = known.enumValues(d.Enum())
		}
		if d.Cardinality() == protoreflect.Required {
			f.required = len(m.required)
			m.required = append(m.required, f)
		}
		m.fields[d.Number()] = f
	}
	return m
}

func (known messageTypes) enumValues(enum protoreflect.EnumDescriptor) map[int32]bool {
	values, ok := known[enum.FullName()].(map[int32]bool)
	if !ok {
		values = map[int32]bool{}
		for i := range enum.Values().Len() {
			values[int32(enum.Values().Get(i).Number())] = true
		}
		known[enum.FullName()] = values
	}
	return values
}

func wireType(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.Fixed32Type
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.Fixed64Type
	}
	return protowire.VarintType
}
