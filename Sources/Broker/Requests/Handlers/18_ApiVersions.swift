internal import ApusHealing
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// ApiVersions, versions 0 to 4 (KIP-35, KIP-511, KIP-584).
///
/// Lists what the router serves, so the list cannot differ from the truth. A later version than 4
/// is answered by the router, in the layout of version 0 with UNSUPPORTED_VERSION.
struct ApiVersionsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...4

    let image: @Sendable () -> MetadataImage
    /// That of the metadata log, which is no feature in the image. A controller does not name it.
    var kraftVersion: @Sendable () -> Int16 = { 0 }
    /// For the extensions of Apus. nil on a controller's listener.
    var broker: (clock: any Clock, liveness: Liveness)?
    /// The router's routes and this one.
    let announced: [ApiVersionsResponse.ApiVersion]

    static func isMetered(_: ApiVersionsRequest, version _: Int16) -> Bool { false }

    func handle(_ request: ApiVersionsRequest, _ call: Call<ApiVersionsResponse>) {
        var response = ApiVersionsResponse()
        if call.version >= 3,
            !Self.isLegal(request.clientSoftwareName)
                || !Self.isLegal(request.clientSoftwareVersion)
        {
            response.errorCode = ErrorCode.invalidRequest.rawValue
            return call.answer(response)
        }
        if call.version >= 3 {
            call.noteSoftware(
                name: request.clientSoftwareName, version: request.clientSoftwareVersion)
        }
        response.apiKeys = announced
        if request.includeWallClock, let broker {
            response.wallClockMs = broker.clock.wall().rawValue
        }
        if request.includeDiskWait, let verdict = broker?.liveness.verdict {
            response.diskWaitSeconds = Int32(clamping: verdict.work.waitSeconds)
            response.meanWaitMilliseconds = verdict.work.meanWaitMilliseconds
            response.echoMilliseconds = verdict.work.link.echoMilliseconds
            response.hasController = verdict.contact.hasController
        }
        if let broker, let echo = request.echo, echo.count <= HealingLimits.echoBytes {
            if echo.isEmpty { broker.liveness.observe(.echoWanted) }
            response.echo = echo
        }
        let image = image()
        response.finalizedFeaturesEpoch = image.provenance.offset.rawValue
        let others = image.features.keys.map { ($0, image.features[$0] ?? 0) }
        for (name, level) in others + [("kraft.version", kraftVersion())] where level > 0 {
            var finalized = ApiVersionsResponse.FinalizedFeatureKey()
            finalized.name = name
            finalized.maxVersionLevel = level
            finalized.minVersionLevel = level
            response.finalizedFeatures.append(finalized)
        }
        // Kafka's clients read a least version of 0 from version 4 on (KAFKA-17011).
        let named = SupportedFeatures.all(
            withArchives: SupportedFeatures.hasArchives(image),
            withStandby: image.features[SupportedFeatures.standby.name] != nil
        ).filter { call.version >= 4 || $0.minimum > 0 }
        response.supportedFeatures = named.messages { supported, range in
            supported.name = range.name
            supported.minVersion = range.minimum
            supported.maxVersion = range.maximum
        }
        call.answer(response)
    }

    /// KIP-511: letters, digits, dots and dashes, with a letter or digit at both ends.
    private static func isLegal(_ name: String) -> Bool {
        func isAlphanumeric(_ byte: UInt8) -> Bool {
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"):
                true
            default: false
            }
        }
        guard let first = name.utf8.first, let last = name.utf8.last else { return false }
        return isAlphanumeric(first) && isAlphanumeric(last)
            && name.utf8.allSatisfy {
                isAlphanumeric($0) || $0 == UInt8(ascii: ".") || $0 == UInt8(ascii: "-")
            }
    }
}
