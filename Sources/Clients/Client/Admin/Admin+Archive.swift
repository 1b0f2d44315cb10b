package import ApusPrimitives
package import ApusWireProtocol

/// The archive of an Apus cluster with `remote.storage.url`.
extension Admin {
    /// How long a broker waits for a command before it says how far that is, in milliseconds.
    private static let commandWait: Int32 = 2000

    /// What each broker knows of the archive, and of the partitions that it leads.
    package func archiveReports() async throws -> (
        elements: [(broker: BrokerID, response: ManageArchiveResponse)], failures: [ClientError]
    ) {
        let deadline = deadline
        return try await askBrokers { share in
            do {
                let response = try await share.connection.call(ManageArchiveRequest(), by: deadline)
                return .success([(share.broker, try Self.checked(response))])
            } catch let error as ClientError where error.isUnsupported {
                throw Self.noArchive(on: share.broker)
            }
        }
    }

    /// A command that is still running has the error REQUEST_TIMED_OUT, and its progress as the message.
    package func manageArchive(
        _ command: ArchiveCommand, _ options: ManageArchiveRequest, at broker: BrokerID
    ) async throws -> ManageArchiveResponse {
        var request = options
        (request.command, request.isPolling) = (command.rawValue, true)
        request.timeoutMs = min(Self.commandWait, cluster.requestTimeout(by: deadline) / 2)
        do {
            return try await ask(request, at: broker) { response in
                let isRunning = response.errorCode == ErrorCode.requestTimedOut.rawValue
                return isRunning ? response : try Self.checked(response)
            }
        } catch let error as ClientError where error.isUnsupported {
            throw Self.noArchive(on: broker)
        }
    }

    private static func checked(_ response: ManageArchiveResponse) throws -> ManageArchiveResponse {
        guard response.errorCode != 0, let reason = response.errorMessage else {
            try ClientError.check(response.errorCode, "the archive")
            return response
        }
        // The broker's metadata was old, so the request is repeated.
        if response.errorCode == ErrorCode.invalidUpdateVersion.rawValue {
            throw ClientError.refused(.notController, "the archive", reason: reason)
        }
        throw ClientError.invalid(reason)
    }

    private static func noArchive(on broker: BrokerID) -> ClientError {
        .invalid(
            "broker \(broker) has no archive; it must be an Apus broker with remote.storage.url")
    }
}
