package bucket

// The sizes of data structures in bytes, for Index.Bytes.
const (
	secondBytes = 64
	blockBytes  = 56 // a block struct, without its arrays
	sliceBytes  = 24 // a slice's header
	runBytes    = 96
	placeBytes  = 16 // one value of the type place, which locates a record within its second

	tableSlots = 1024 // the slots in one table of a large Go map
	tableBytes = 48   // a Go map's table header and directory entries
)

// mapBytes estimates the memory of a Go map that has held at most peak elements, each of element bytes including
// the key. Go uses one control byte for each slot and fills seven slots of eight. The estimate adds 5% to peak,
// because a large map grows piece by piece and some pieces grow early.
func mapBytes(peak int, element int64) int64 {
	if peak == 0 {
		return 0
	}
	slots := int64(8)
	for slots*7 < int64(peak+peak/20)*8 && slots*7/8 < int64(peak) || slots == 8 && peak > 8 {
		slots *= 2
	}
	tables := max(1, slots/tableSlots)
	return 48 + tables*(tableBytes+allocatedWithPointers(int(slots/tables*(element+1))))
}
