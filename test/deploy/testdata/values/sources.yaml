config:
  sources: [{topics: [orders-delay]}, {topics: [orders-retry], retry: {}}]
