package cpuid

import (
	"testing"

	"golang.org/x/sys/cpu"
)

func TestXSaveSizeCoversTheVectorRegisters(t *testing.T) {
	least := uint32(512)
	if cpu.X86.HasAVX {
		least += 64 + 16*16 // header, upper halves of YMM
	}
	if cpu.X86.HasAVX512F {
		least += 8*8 + 16*32 + 16*64 // masks, upper halves of ZMM0-15, ZMM16-31
	}
	if got := XSaveSize(); got < least || got > 1<<16 {
		t.Errorf("XSaveSize() = %d, want %d to 65536", got, least)
	}
}
