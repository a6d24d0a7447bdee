package bucket

import "sort"

// The bytes that a record with a payload takes in memory, apart from the payload itself.
const (
	entryBytes = 16 // the size of an entry struct
	slotBytes  = 24 // the size of the slice header that points to the payload
	// completedBytes estimates the memory that an offset.Tracker needs for one pending record.
	completedBytes = 24
)

// Cost returns the bytes to charge to the memory budget for a record that is kept in memory with a message of the given size. It
// excludes the index's own overhead, which Index.Bytes counts.
func Cost(messageBytes int) int64 {
	return allocated(messageBytes) + entryBytes + slotBytes + completedBytes
}

// allocated returns the bytes that Go's allocator uses for an object of n bytes without pointers.
func allocated(n int) int64 {
	if n <= 0 {
		return 0
	}
	if n > maxClassBytes {
		return (int64(n) + pageBytes - 1) / pageBytes * pageBytes
	}
	return int64(classSizes[(n+classStep-1)/classStep])
}

// classSizes has the size class for each multiple of classStep, which saves a search for every record.
var classSizes = func() (sizes [maxClassBytes/classStep + 1]uint16) {
	for i := range sizes {
		sizes[i] = uint16(sizeClasses[sort.SearchInts(sizeClasses[:], i*classStep)])
	}
	return sizes
}()

// allocatedWithPointers is like allocated for an object with pointers, which gets a header above a certain size.
func allocatedWithPointers(n int) int64 {
	if n > headerFrom && n <= maxClassBytes-headerBytes {
		n += headerBytes
	}
	return allocated(n)
}

const (
	pageBytes   = 8192
	headerFrom  = 512
	headerBytes = 8

	classStep     = 8 // every size class is a multiple of this
	maxClassBytes = 32768
)

// sizeClasses are the allocation sizes of Go's runtime (internal/runtime/gc). A test checks them against the Go in use.
var sizeClasses = [...]int{
	8, 16, 24, 32, 48, 64, 80, 96, 112, 128, 144, 160, 176, 192, 208, 224, 240, 256,
	288, 320, 352, 384, 416, 448, 480, 512, 576, 640, 704, 768, 896, 1024, 1152, 1280,
	1408, 1536, 1792, 2048, 2304, 2688, 3072, 3200, 3456, 4096, 4864, 5376, 6144,
	6528, 6784, 6912, 8192, 9472, 9728, 10240, 10880, 12288, 13568, 14336, 16384,
	18432, 19072, 20480, 21760, 24576, 27264, 28672, 32768,
}
