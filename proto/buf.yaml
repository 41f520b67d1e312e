version: v2
lint:
  use:
    - STANDARD
  # The streams between agents and masters carry frames that are relayed unchanged from one RPC to another, so their
  # messages are named after their content. Clients call none of these RPCs.
  ignore_only:
    RPC_REQUEST_RESPONSE_UNIQUE: &internal
      - barque/agent/v1/agent.proto
      - barque/agent/v1/names.proto
      - barque/peer/v1/peer.proto
    RPC_REQUEST_STANDARD_NAME: *internal
    RPC_RESPONSE_STANDARD_NAME: *internal
