package deadletter

import (
	"go.uber.org/zap"

	"delay-scheduler/delay"
)

// BulkIntake is the former name of BulkIngestStore.
//
// Deprecated: Use [BulkIngestStore].
type BulkIntake = BulkIngestStore

// Chart is the former name of OffsetLister.
//
// Deprecated: Use [OffsetLister].
type Chart = OffsetLister

// DeskOptions is the former name of Options.
//
// Deprecated: Use [Options].
type DeskOptions = Options

// EpochIntake is the former name of EpochIngestStore.
//
// Deprecated: Use [EpochIngestStore].
type EpochIntake = EpochIngestStore

// Gallery is the former name of BulkViewer.
//
// Deprecated: Use [BulkViewer].
type Gallery = BulkViewer

// Intake is the former name of IngestStore.
//
// Deprecated: Use [IngestStore].
type Intake = IngestStore

// Mark is the former name of Checkpoint.
//
// Deprecated: Use [Checkpoint].
type Mark = Checkpoint

// Outlet is the former name of Producer.
//
// Deprecated: Use [Producer].
type Outlet = Producer

// Outlets is the former name of Producers.
//
// Deprecated: Use [Producers].
type Outlets = Producers

// Register is the former name of Querier.
//
// Deprecated: Use [Querier].
type Register = Querier

// Roll is the former name of Journal.
//
// Deprecated: Use [Journal].
type Roll = Journal

// SharedRoll is the former name of SharedJournal.
//
// Deprecated: Use [SharedJournal].
type SharedRoll = SharedJournal

// Standing is the former name of GaugeSource.
//
// Deprecated: Use [GaugeSource].
type Standing = GaugeSource

// Trouble is the former name of Degradation.
//
// Deprecated: Use [Degradation].
type Trouble = Degradation

// TroubleStore is the former name of DegradedStore.
//
// Deprecated: Use [DegradedStore].
const TroubleStore = DegradedStore

// TroubleUnread is the former name of DegradedUnread.
//
// Deprecated: Use [DegradedUnread].
const TroubleUnread = DegradedUnread

// TroubleReasons is the former name of DegradedReasons.
//
// Deprecated: Use [DegradedReasons].
func TroubleReasons() []string { return DegradedReasons() }

// Troubles is the former name of Degradations.
//
// Deprecated: Use [Reader.Degradations].
func (r *Reader) Troubles() []Degradation { return r.Degradations() }

// NewDesk is the former name of NewOperations.
//
// Deprecated: Use [NewOperations].
func NewDesk(o Options, s Store, c Cluster, log *zap.Logger) Operations {
	return NewOperations(o, s, c, log)
}

// NewScanDesk is the former name of NewScanOperations.
//
// Deprecated: Use [NewScanOperations].
func NewScanDesk(o Options, s *Scanner, c Cluster, log *zap.Logger) Operations {
	return NewScanOperations(o, s, c, log)
}

// Exhibited is the former name of NewDetailView.
//
// Deprecated: Use [NewDetailView].
func Exhibited(i Incident, rec *delay.Record, mask []string) DetailView {
	return NewDetailView(i, rec, mask)
}

// ParseMark is the former name of ParseCheckpoint.
//
// Deprecated: Use [ParseCheckpoint].
func ParseMark(partition int32, below int64, text string) (Checkpoint, error) {
	return ParseCheckpoint(partition, below, text)
}
