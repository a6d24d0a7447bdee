package kafka

import (
	"context"
	"log/slog"
	"maps"
	"slices"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// orSlog returns log or, if that is nil, a logger that sends warnings and errors to slog.Default.
func orSlog(log *zap.Logger) *zap.Logger {
	if log != nil {
		return log
	}
	return zap.New(slogCore{})
}

// slogCore looks slog.Default up for each entry, because a service may set it after it has created a client.
type slogCore struct{ fields []zapcore.Field }

// Enabled implements zapcore.Core.
func (slogCore) Enabled(level zapcore.Level) bool { return level >= zapcore.WarnLevel }

// With implements zapcore.Core.
func (c slogCore) With(fields []zapcore.Field) zapcore.Core {
	return slogCore{fields: slices.Concat(c.fields, fields)}
}

// Check implements zapcore.Core.
func (c slogCore) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if !c.Enabled(entry.Level) {
		return checked
	}
	return checked.AddCore(entry, c)
}

// Write implements zapcore.Core.
func (c slogCore) Write(entry zapcore.Entry, fields []zapcore.Field) error {
	level := slog.LevelError
	if entry.Level == zapcore.WarnLevel {
		level = slog.LevelWarn
	}
	handler := slog.Default().Handler()
	if !handler.Enabled(context.Background(), level) {
		return nil
	}
	record := slog.NewRecord(entry.Time, level, entry.Message, 0)
	if entry.LoggerName != "" {
		record.AddAttrs(slog.String("logger", entry.LoggerName))
	}
	for _, field := range slices.Concat(c.fields, fields) {
		encoded := zapcore.NewMapObjectEncoder() // One for each field keeps their order.
		field.AddTo(encoded)
		for _, key := range slices.Sorted(maps.Keys(encoded.Fields)) {
			record.AddAttrs(slog.Any(key, encoded.Fields[key]))
		}
	}
	return handler.Handle(context.Background(), record)
}

// Sync implements zapcore.Core.
func (slogCore) Sync() error { return nil }
