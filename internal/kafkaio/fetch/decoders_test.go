package fetch

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestSmallResponseIsDecodedWhileAllDecodersAreBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, finish := newDecoders(), make(chan struct{})
		var begun atomic.Int64
		for range 100 {
			go d.run(&partitionData{records: make([]byte, smallPart+1)}, func() {
				begun.Add(1)
				<-finish
			})
		}
		synctest.Wait()
		require.EqualValues(t, cap(d), begun.Load())

		d.run(&partitionData{records: make([]byte, smallPart)}, func() { begun.Add(1) })
		require.EqualValues(t, cap(d)+1, begun.Load())

		close(finish)
		synctest.Wait()
		require.EqualValues(t, 101, begun.Load())
	})
}
