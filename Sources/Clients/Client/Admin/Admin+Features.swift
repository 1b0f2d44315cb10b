internal import ApusPrimitives
internal import ApusWireProtocol

/// A feature of a cluster, such as `metadata.version`: what all of its nodes do.
package struct ClusterFeature: Sendable {
    package let name: String
    /// 0 where it is off.
    package let level: Int16
    /// What the broker that was asked could do; nil where it does not know the feature.
    package let supported: ClosedRange<Int16>?

    /// What Kafka calls the level, where it has a name for it: `4.0-IV3`.
    package var levelName: String? { Self.name(of: level, name) }

    package static func name(of level: Int16, _ feature: String) -> String? {
        feature == MetadataVersion.featureName
            ? MetadataVersion(rawValue: level).description : nil
    }

    /// Reads a level, or a release of Kafka where the feature goes by these; nil for anything else.
    package static func level(_ text: String, of feature: String) -> Int16? {
        feature == MetadataVersion.featureName
            ? MetadataVersion(text: text)?.rawValue : Int16(text)
    }
}

/// How features are to change.
package struct FeatureUpdate: Sendable {
    package enum Direction: Int8, Sendable {
        case upgrade = 1
        case downgrade
        /// Also where something is lost by it.
        case unsafeDowngrade
    }

    package let levels: [(name: String, level: Int16)]
    package let direction: Direction
    /// Whether the cluster is only asked if it could be done.
    package let isTrial: Bool

    package init(_ levels: [(name: String, level: Int16)], _ direction: Direction, isTrial: Bool) {
        self.levels = levels
        self.direction = direction
        self.isTrial = isTrial
    }
}

extension Admin {
    /// The cluster's features, ascending by name: those that are on, and those that the broker knows.
    /// A feature that is off and cannot be on is left out.
    package func features() async throws -> [ClusterFeature] {
        var request = ApiVersionsRequest()
        (request.clientSoftwareName, request.clientSoftwareVersion) = ("apus", Release.version)
        return try await ask(request) { response in
            if let error = ClientError(response.errorCode, "the features") { throw error }
            let levels = Dictionary(
                response.finalizedFeatures.map { ($0.name, $0.maxVersionLevel) },
                uniquingKeysWith: { first, _ in first })
            let ranges = Dictionary(
                response.supportedFeatures.filter { $0.minVersion <= $0.maxVersion }
                    .map { ($0.name, $0.minVersion...$0.maxVersion) },
                uniquingKeysWith: { first, _ in first })
            return Set(levels.keys).union(ranges.keys).sorted().compactMap {
                name -> ClusterFeature? in
                let (level, range) = (levels[name] ?? 0, ranges[name])
                if level == 0, range?.upperBound ?? 0 == 0 { return nil }
                return ClusterFeature(name: name, level: level, supported: range)
            }
        }
    }

    /// Changes all the levels, or none.
    package func update(_ update: FeatureUpdate) async throws {
        try await change { timeout in
            var request = UpdateFeaturesRequest()
            request.timeoutMs = timeout
            request.validateOnly = update.isTrial
            request.featureUpdates = update.levels.map { name, level in
                var key = UpdateFeaturesRequest.FeatureUpdateKey()
                (key.feature, key.maxVersionLevel) = (name, level)
                key.upgradeType = update.direction.rawValue
                return key
            }
            return request
        } _: { response in
            let subject = "the features"
            if let error = ClientError(response.errorCode, subject, reason: response.errorMessage) {
                throw error
            }
            for result in response.results {
                let subject = "feature \(result.feature)"
                if let error = ClientError(result.errorCode, subject, reason: result.errorMessage) {
                    throw error
                }
            }
        }
    }
}
