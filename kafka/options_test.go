package kafka

import (
	"fmt"
	"net"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// Public option structs are copied field by field into internal ones, and the compiler would not notice a forgotten field.
func TestEveryPublicOptionIsCopiedToInternalOptions(t *testing.T) {
	requireCopied(t, ProducerOptions.forProducer)
}

// requireCopied sets one field of From at a time, and checks that convert copies it to the field of To with the same name.
func requireCopied[From, To any](t *testing.T, convert func(From) To) {
	t.Helper()
	samples := []any{7, []string{"a"}, &net.Dialer{}, &Security{}}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[From]()) {
		if field.Anonymous {
			continue
		}
		i := slices.IndexFunc(samples, func(s any) bool { return reflect.TypeOf(s).ConvertibleTo(field.Type) })
		require.NotEqual(t, -1, i, "add a sample of type %v", field.Type)
		var from From
		sample := reflect.ValueOf(samples[i]).Convert(field.Type)
		reflect.ValueOf(&from).Elem().FieldByIndex(field.Index).Set(sample)
		got := reflect.ValueOf(convert(from)).FieldByName(field.Name)
		require.Equal(t, fmt.Sprint(sample.Interface()), fmt.Sprint(got.Interface()), "%T.%s", from, field.Name)
	}
}

func TestF143BrokersMayBeSeparatedByCommas(t *testing.T) {
	o := Options{Brokers: []string{"a:1, b:2,", "[::1]:3"}}.forConnection()
	require.NoError(t, o.Validate())
	require.Equal(t, []string{"a:1", "b:2", "[::1]:3"}, o.Brokers)
}

func TestErrorsOfBrokersNameTheGoField(t *testing.T) {
	for brokers, want := range map[string]string{"": "no broker address", "a:1,b": `"b" is not host:port`} {
		_, err := NewDelayProducer(Options{Brokers: []string{brokers}}, nil)
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, err, "Options.Brokers")
	}
}
