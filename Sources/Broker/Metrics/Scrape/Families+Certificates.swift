internal import ApusPrimitives
internal import ApusRequests

extension Certificates {
    var expiryFamily: MetricFamily {
        MetricFamily(
            "apus_certificate_expiry_timestamp_seconds", .gauge,
            "When a listener's certificate expires, in seconds since 1970.", by: "listener",
            ends.map { ($0.listener, .signed($0.end.rawValue / 1000)) })
    }
}
