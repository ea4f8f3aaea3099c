// SPDX-License-Identifier: BSD-2-Clause-Patent

// Protobuf messages, made from their descriptors in a registry of their own, and their conversion to results.

package control

import (
	_ "embed"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

//go:embed messages.binpb
var descriptorSet []byte

var descriptors = loadDescriptors()

// fields are those of a message, by name: scalars of the field's type, fields again, or slices of either.
type fields map[string]any

func loadDescriptors() *protoregistry.Files {
	var set descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal(descriptorSet, &set); err != nil {
		panic(err)
	}
	files, err := protodesc.NewFiles(&set)
	if err != nil {
		panic(err)
	}
	return files
}

func newMessage(name protoreflect.FullName) *dynamicpb.Message {
	descriptor, err := descriptors.FindDescriptorByName(name)
	if err != nil {
		panic(fmt.Sprintf("message %s: %v", name, err))
	}
	return dynamicpb.NewMessage(descriptor.(protoreflect.MessageDescriptor))
}

func encode(name protoreflect.FullName, values fields) ([]byte, error) {
	encoded, err := proto.Marshal(fill(newMessage(name), values).Interface())
	if err != nil {
		return nil, failure(DerInval, "%s: an argument can't be sent: %v", name, err)
	}
	return encoded, nil
}

func fill(message protoreflect.Message, values fields) protoreflect.Message {
	for name, value := range values {
		field := message.Descriptor().Fields().ByName(protoreflect.Name(name))
		if !field.IsList() {
			message.Set(field, protoreflect.ValueOf(value))
			continue
		}
		list, items := message.Mutable(field).List(), reflect.ValueOf(value)
		for at := 0; at < items.Len(); at++ {
			if inner, ok := items.Index(at).Interface().(fields); ok {
				list.Append(protoreflect.ValueOf(fill(list.NewElement().Message(), inner)))
			} else {
				list.Append(protoreflect.ValueOf(items.Index(at).Interface()))
			}
		}
	}
	return message
}

// decode fills the structure that result points to. A field is found by its JSON name, in any case and with or without underscores.
func decode(name protoreflect.FullName, encoded []byte, result any) error {
	message := newMessage(name)
	if err := proto.Unmarshal(encoded, message); err != nil {
		return failure(DerProto, "%s: %v; are client and server of the same release?", name, err)
	}
	convertMessage(message, reflect.ValueOf(result).Elem())
	return nil
}

func convertMessage(message protoreflect.Message, result reflect.Value) {
	plain := func(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }
	all := message.Descriptor().Fields()
	for at := 0; at < result.NumField(); at++ {
		wanted := plain(result.Type().Field(at).Tag.Get("json"))
		for index := 0; index < all.Len(); index++ {
			if field := all.Get(index); plain(string(field.Name())) == wanted {
				convertField(message, field, result.Field(at))
			}
		}
	}
}

func convertField(message protoreflect.Message, field protoreflect.FieldDescriptor, result reflect.Value) {
	switch value := message.Get(field); {
	case field.IsMap():
		result.Set(reflect.MakeMap(result.Type()))
		value.Map().Range(func(key protoreflect.MapKey, item protoreflect.Value) bool {
			result.SetMapIndex(reflect.ValueOf(key.Interface()), reflect.ValueOf(item.Interface()))
			return true
		})
	case field.IsList():
		result.Set(reflect.MakeSlice(result.Type(), value.List().Len(), value.List().Len()))
		for at := 0; at < result.Len(); at++ {
			convertValue(value.List().Get(at), field, result.Index(at))
		}
	case result.Kind() != reflect.Pointer:
		convertValue(value, field, result)
	case message.Has(field):
		result.Set(reflect.New(result.Type().Elem()))
		convertValue(value, field, result.Elem())
	}
}

func convertValue(value protoreflect.Value, field protoreflect.FieldDescriptor, result reflect.Value) {
	switch {
	case field.Message() != nil:
		convertMessage(value.Message(), result)
	case field.Enum() != nil:
		result.SetString(strconv.Itoa(int(value.Enum())))
		if known := field.Enum().Values().ByNumber(value.Enum()); known != nil {
			result.SetString(strings.ToLower(string(known.Name())))
		}
	case field.Name() == "state":
		result.SetString(strings.ToLower(value.String()))
	case field.Kind() == protoreflect.StringKind && result.Kind() == reflect.Slice:
		result.Set(reflect.ValueOf(expandRanks(value.String())))
	default:
		result.Set(reflect.ValueOf(value.Interface()).Convert(result.Type()))
	}
}

// expandRanks reads [0-3,7].
func expandRanks(text string) []uint32 {
	ranks := []uint32{}
	for _, part := range strings.Split(strings.Trim(text, "[]"), ",") {
		low, high, ok := parseRange(part)
		for rank := low; ok && rank <= high; rank++ {
			ranks = append(ranks, uint32(rank))
		}
	}
	return ranks
}

// rawCodec lets gRPC carry messages that are encoded already.
type rawCodec struct{}

func (rawCodec) Name() string { return "proto" }

func (rawCodec) Marshal(message any) ([]byte, error) { return message.([]byte), nil }

func (rawCodec) Unmarshal(encoded []byte, message any) error {
	*message.(*[]byte) = append([]byte{}, encoded...)
	return nil
}
