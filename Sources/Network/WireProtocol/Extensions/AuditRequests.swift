package import ApusPrimitives

extension WriteAuditEventsRequest {
    package init(_ lines: [Bytes], gatewayTopic: String? = nil) {
        self.init()
        self.gatewayTopic = gatewayTopic
        events = lines.map { line in
            var event = Event()
            event.line = line
            return event
        }
    }
}

extension WriteAuditEventsResponse: RefusableResponse {}
