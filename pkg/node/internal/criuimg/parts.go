package criuimg

import (
	"encoding/binary"
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
)

// DecodeWithout decodes the only entry of an image, and leaves out some fields, required ones too.
func DecodeWithout(raw []byte, entry proto.Message, fields ...Field) error {
	raw, err := Without(raw, fields...)
	if err != nil {
		return err
	}
	entries := 0
	err = eachEntry(raw, func(b []byte) error {
		entries++
		return proto.UnmarshalOptions{AllowPartial: true}.Unmarshal(b, entry)
	})
	if err == nil && entries != 1 {
		err = errors.New("it has not exactly one entry")
	}
	return err
}

// DecodeFirst decodes the first entry of an image, and returns what follows it.
func DecodeFirst(raw []byte, entry proto.Message) (rest []byte, err error) {
	return decodeNext(raw[min(headerSize(raw), len(raw)):], entry)
}

func decodeNext(raw []byte, entry proto.Message) (rest []byte, err error) {
	if len(raw) < 4 || uint64(len(raw)-4) < uint64(binary.LittleEndian.Uint32(raw)) {
		return nil, errDamaged
	}
	end := 4 + int(binary.LittleEndian.Uint32(raw))
	return raw[end:], proto.Unmarshal(raw[4:end], entry)
}

// Record is an entry with the raw data that follows it.
type Record[M proto.Message] struct {
	Entry M
	Data  []byte
}

// Records decodes an image of such. size tells how much data an entry has. A missing image, nil, has none.
func Records[M proto.Message](raw []byte, entry M, size func(M) uint32) ([]Record[M], error) {
	return FurtherRecords(raw[min(headerSize(raw), len(raw)):], entry, size)
}

// FurtherRecords is Records for what DecodeFirst has returned.
func FurtherRecords[M proto.Message](raw []byte, entry M, size func(M) uint32) (all []Record[M], err error) {
	for len(raw) > 0 {
		m := entry.ProtoReflect().New().Interface().(M)
		if raw, err = decodeNext(raw, m); err != nil {
			return nil, err
		}
		if uint64(len(raw)) < uint64(size(m)) {
			return nil, errDamaged
		}
		all, raw = append(all, Record[M]{m, raw[:size(m)]}), raw[size(m):]
	}
	return all, nil
}

// take removes a field that go-criu does not know from a message, and visits each of its encoded values.
func take(m proto.Message, field protowire.Number, want protowire.Type, visit func(value []byte)) {
	var rest []byte
	for b := m.ProtoReflect().GetUnknown(); len(b) > 0; {
		number, typ, size := protowire.ConsumeField(b) // the decoder has checked it
		if _, _, tag := protowire.ConsumeTag(b); number == field && typ == want {
			visit(b[tag:size])
		} else {
			rest = append(rest, b[:size]...)
		}
		b = b[size:]
	}
	m.ProtoReflect().SetUnknown(rest)
}

// TakeNumbers removes a numeric field that go-criu does not know from a message, and returns its values.
func TakeNumbers(m proto.Message, field protowire.Number) (values []uint64) {
	take(m, field, protowire.VarintType, func(b []byte) {
		value, _ := protowire.ConsumeVarint(b)
		values = append(values, value)
	})
	return values
}

// TakeNumber is TakeNumbers for a field that is not repeated.
func TakeNumber(m proto.Message, field protowire.Number) (value uint64, found bool) {
	for _, value = range TakeNumbers(m, field) {
		found = true
	}
	return value, found
}

// TakeMessage is TakeNumber for a message, all of whose fields are unknown then. It returns an empty one for one that is absent or damaged.
func TakeMessage(m proto.Message, field protowire.Number) proto.Message {
	part := &emptypb.Empty{}
	take(m, field, protowire.BytesType, func(b []byte) {
		if content, _ := protowire.ConsumeBytes(b); proto.Unmarshal(content, part) != nil {
			part.Reset()
		}
	})
	return part
}

// AddNumber adds such a field.
func AddNumber(m proto.Message, field protowire.Number, value uint64) {
	m.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(m.ProtoReflect().GetUnknown(), field, protowire.VarintType), value))
}

// AddMessage puts back what TakeMessage has returned.
func AddMessage(m proto.Message, field protowire.Number, part proto.Message) {
	m.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(m.ProtoReflect().GetUnknown(), field, protowire.BytesType), part.ProtoReflect().GetUnknown()))
}
