# The libraries whose reference the Swift Package Index builds. The first is its landing page.
version: 1
builder:
  configs:
    - platform: linux
      documentation_targets:
        - LogCore
        - ApusClient
        - ApusServer
        - ApusJSON
        - ApusS3
        - ApusEvents
        - ApusEventsClient
        - ApusEventsNode
        - ApusEventsState
        - ApusEventsSQL
        - ApusSchemaClient
        - ApusSchemaFoundation
        - ApusSchemaSQL
        - ApusConnectors
