package import ApusWireProtocol

/// The APIs that the other side of a connection has, and their versions.
package struct SupportedVersions: Sendable {
    private var ranges: [APIKey: ClosedRange<Int16>] = [:]

    /// No API at all.
    package init() {}

    init(_ response: ApiVersionsResponse) {
        for api in response.apiKeys where api.minVersion <= api.maxVersion {
            ranges[APIKey(rawValue: api.apiKey)] = api.minVersion...api.maxVersion
        }
    }

    /// nil for an API that it lacks.
    package subscript(api: APIKey) -> ClosedRange<Int16>? { ranges[api] }

    /// The highest of `ours` that it has too, not above `limit`; nil if there is none.
    package func highest(of api: APIKey, among ours: ClosedRange<Int16>, atMost limit: Int16 = .max)
        -> Int16?
    {
        guard let theirs = ranges[api] else { return nil }
        let version = min(theirs.upperBound, ours.upperBound, limit)
        return version >= max(theirs.lowerBound, ours.lowerBound) ? version : nil
    }
}
