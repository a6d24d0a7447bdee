package testkafka

import "github.com/twmb/franz-go/pkg/kmsg"

// ListGroupsAs makes ListGroups answer with these protocol types, by group id. Only that request shows a share group or a
// streams group to a client of the consumer protocols.
func (f *FakeCluster) ListGroupsAs(types map[string]string) {
	f.ControlKey(int16(kmsg.ListGroups), func(req kmsg.Request) (kmsg.Response, error, bool) {
		f.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
		for id, protocolType := range types {
			resp.Groups = append(resp.Groups, kmsg.ListGroupsResponseGroup{Group: id, ProtocolType: protocolType})
		}
		return resp, nil, true
	})
}
