package criuimg

import (
	"encoding/binary"
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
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
func Records[M proto.Message](raw []byte, entry M, size func(M) uint32) (all []Record[M], err error) {
	for raw = raw[min(headerSize(raw), len(raw)):]; len(raw) > 0; {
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

// TakeNumber removes a numeric field that only our patches know from a message, and returns its value.
func TakeNumber(m proto.Message, field protowire.Number) (value uint64, found bool) {
	var rest []byte
	for b := m.ProtoReflect().GetUnknown(); len(b) > 0; {
		number, typ, size := protowire.ConsumeField(b) // the decoder has checked it
		if _, _, tag := protowire.ConsumeTag(b); number == field && typ == protowire.VarintType {
			value, _ = protowire.ConsumeVarint(b[tag:])
			found = true
		} else {
			rest = append(rest, b[:size]...)
		}
		b = b[size:]
	}
	m.ProtoReflect().SetUnknown(rest)
	return value, found
}

// AddNumber adds such a field.
func AddNumber(m proto.Message, field protowire.Number, value uint64) {
	m.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(m.ProtoReflect().GetUnknown(), field, protowire.VarintType), value))
}
