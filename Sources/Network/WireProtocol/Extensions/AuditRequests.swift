package import ApusPrimitives

extension WriteAuditEventsRequest {
    package init(_ lines: [Bytes], gatewayTopic: String? = nil) {
        self.init()
        self.gatewayTopic = gatewayTopic
        events = lines.messages { $0.line = $1 }
    }
}

extension WriteAuditEventsResponse: RefusableResponse {}
