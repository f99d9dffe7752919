package engine

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"unsafe"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/allreduce"
)

// parcel is bytes of a shard that all members need: its extra, rows or encoded values.
type parcel struct {
	data     string
	checksum uint32 // taken when the lane returned the data
	isOwn    bool   // this member has computed the shard
	failed   bool   // the job has failed in the shard
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func newParcel(data string) parcel { return parcel{data: data, checksum: checksum(data), isOwn: true} }

// failedParcel stands for the parcel of a shard in which the job has failed.
var failedParcel = parcel{isOwn: true, failed: true}

func checksum(data string) uint32 { return crc32.Checksum(viewBytes(data), castagnoli) }

// viewBytes returns the memory of a string, for reading.
func viewBytes(data string) []byte { return unsafe.Slice(unsafe.StringData(data), len(data)) }

// The words that describe a parcel to the other members.
const (
	wordLength = iota
	wordOwner
	wordChecksum
	wordFailed
	parcelWords
)

// gatherParcels gives all members the data of all parcels, and tells whether any has failed. A sum
// of their descriptions comes first, in which only the owner of a parcel has words other than 0.
// bucket and bucket+1 are the numbers of the two operations.
func gatherParcels(
	ctx context.Context, group *allreduce.Group, step ringleader.Step, bucket uint32, parcels []parcel,
) (data []string, failed bool, err error) {
	words := make([]int64, parcelWords*len(parcels))
	for i, p := range parcels {
		if !p.isOwn {
			continue
		}
		if checksum(p.data) != p.checksum { // before the others take the blame
			return nil, false, fmt.Errorf("part %d changed in memory after it was computed", i)
		}
		w := words[parcelWords*i:]
		w[wordLength], w[wordOwner], w[wordChecksum] = int64(len(p.data)), int64(group.Rank()), int64(p.checksum)
		if p.failed {
			w[wordFailed] = 1
		}
	}
	if words, err = sumChecked(ctx, group, step, bucket, words); err != nil {
		return nil, false, err
	}
	described := slices.Collect(slices.Chunk(words, parcelWords))
	parts := make([]allreduce.Part, len(parcels))
	for i, w := range described {
		parts[i] = allreduce.Part{Owner: ringleader.Rank(w[wordOwner]), Bytes: viewBytes(parcels[i].data)}
		if parts[i].Owner != group.Rank() {
			parts[i].Bytes = make([]byte, w[wordLength])
		}
	}
	if err := group.Gather(ctx, step, bucket+1, parts); err != nil {
		return nil, false, err
	}
	for i, w := range described {
		b := parts[i].Bytes
		data, failed = append(data, unsafe.String(unsafe.SliceData(b), len(b))), failed || w[wordFailed] != 0
		if parcels[i].isOwn {
			continue
		}
		if got := checksum(data[i]); got != uint32(w[wordChecksum]) {
			return nil, false, fmt.Errorf("part %d changed on its way from rank %d: CRC32C %08x, want %08x",
				i, parts[i].Owner, got, w[wordChecksum])
		}
	}
	return data, failed, nil
}
