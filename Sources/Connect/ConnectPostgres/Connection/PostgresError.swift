internal import ApusConnectData

/// What the server or libpq has refused.
struct PostgresError: Error, CustomStringConvertible {
    /// The SQLSTATE. It is empty for an error of libpq or of the connection.
    var code = ""
    let message: String
    var detail: String?
    var hint: String?
    /// Whether the server has not responded in time.
    var isSilence = false

    var description: String {
        ([message] + [detail, hint].compactMap(\.self)).joined(separator: "; ")
    }

    /// Whether it may pass by itself: a lost connection, a deadlock, a lack of resources, a server that is shutting down or
    /// has become a standby, or an object that is in use.
    var isOutage: Bool {
        code.isEmpty || ["08", "40", "53", "57", "58"].contains(code.prefix(2))
            || ["25006", "55006", "55P03"].contains(code)
    }

    /// - Parameter doing: what has failed, such as "cannot read orders".
    func connectError(_ doing: String) -> ConnectError {
        ConnectError(isOutage ? .outage : .failure, "\(doing): \(self)")
    }
}
