internal import ApusObjectStorage
internal import ApusPrimitives

/// One process's way to a `SimulatedBucket`. Calls take virtual time, and suffer from the `BucketWeather`.
///
/// A call that has left is carried out even if the process dies. A dead process gets no completion, and a
/// paused one gets it when it goes on.
///
/// `@unchecked Sendable`: the thread that runs the agenda and those of its processes take turns.
final class BucketLink: ObjectStore, @unchecked Sendable {
    private typealias Mishap = BucketWeather.Mishap

    private let bucket: SimulatedBucket
    private let weather: BucketWeather
    private let host: String
    private let agenda: Agenda
    private let lifetime: Lifetime
    private let trace: (any LogSink)?
    private var openCalls = 0

    /// In milliseconds.
    static let (latency, slowness): (ClosedRange<Int64>, ClosedRange<Int64>) = (
        1...15, 100...2500
    )
    static let timeout: Int64 = 6000

    init(
        to bucket: SimulatedBucket, _ weather: BucketWeather, from host: String, agenda: Agenda,
        lifetime: Lifetime, trace: (any LogSink)?
    ) {
        (self.bucket, self.weather, self.host) = (bucket, weather, host)
        (self.agenda, self.lifetime, self.trace) = (agenda, lifetime, trace)
    }

    var location: String { bucket.location }

    func put(_ key: String, _ data: ObjectData, then: @escaping Completion<Void>) {
        if !lifetime.isOver { weather.whenWriting(key) }
        let data = ObjectData(bytes: data.bytes.detached)
        call("PUT \(key)", then) { [bucket] _, done in bucket.put(key, data, then: done) }
    }

    func delete(_ key: String, then: @escaping Completion<Void>) {
        call("DELETE \(key)", then) { [bucket] _, done in bucket.delete(key, then: done) }
    }

    func get(_ key: String, range: Range<Int>, then: @escaping Completion<ObjectData>) {
        call("GET \(key) \(range)", then) { [self] mishap, done in
            bucket.get(key, range: range) { [self] result in
                done(result.map { spoiled($0, by: mishap) })
            }
        }
    }

    func list(
        prefix: String, isShallow: Bool, after token: String?,
        then: @escaping Completion<ObjectPage>
    ) {
        call("LIST \(prefix)", then) { [self] mishap, done in
            var page = bucket.page(
                prefix: prefix, isShallow: isShallow, after: token,
                limit: mishap == .cut ? agenda.choose(below: 3) : 20,
                lag: mishap == .flipped ? agenda.choose(1...SimulatedBucket.longestLag) : 0)
            if agenda.chance(percent: 50) { page.entries.reverse() }
            done(.success(page))
        }
    }

    private func spoiled(_ data: ObjectData, by mishap: Mishap?) -> ObjectData {
        guard data.count > 0, mishap == .cut || mishap == .flipped else { return data }
        var bytes = data.array
        let place = agenda.choose(below: bytes.count)
        if mishap == .cut {
            bytes.removeSubrange(place...)
        } else {
            bytes[place] ^= 1 << agenda.choose(below: 8)
        }
        return ObjectData(bytes)
    }

    private func call<Value: Sendable>(
        _ name: String, _ then: @escaping Completion<Value>,
        _ apply: @escaping @Sendable (Mishap?, @escaping Completion<Value>) -> Void
    ) {
        if lifetime.isOver { return }
        openCalls += 1
        weather.whenCalling(host, openCalls)
        let finish: @Sendable (Int64, Result<Value, ObjectStoreError>) -> Void = {
            [self] delay, result in
            agenda.after(milliseconds: delay) { [self] in complete { then(result) } }
        }
        func failure(_ kind: ObjectStoreError.Kind, _ reason: String) -> Result<
            Value, ObjectStoreError
        > {
            .failure(ObjectStoreError(kind, "\(location) \(reason)"))
        }
        let delay = agenda.choose(Self.latency)
        if let outage = weather.outages[host] {
            trace?(.debug, "\(name): \(outage)")
            let kind: ObjectStoreError.Kind =
                outage == .expiredCredentials ? .refused : .unavailable
            return finish(outage == .silent ? Self.timeout : delay, failure(kind, "is \(outage)"))
        }
        guard bucket.exists else { return finish(delay, .failure(bucket.absence)) }
        let mishap =
            agenda.chance(percent: weather.percent)
            ? Mishap.allCases[agenda.choose(below: Mishap.allCases.count)] : nil
        trace?(.debug, name + (mishap.map { ": \($0)" } ?? ""))
        let lost = failure(.unavailable, "has not responded")
        if mishap == .late || mishap == .twice {
            agenda.after(milliseconds: agenda.choose(Self.slowness)) { apply(nil) { _ in } }
        }
        if mishap == .late || mishap == .refused { return finish(delay, lost) }
        let (there, back) = (
            mishap == .slow ? agenda.choose(Self.slowness) : 0, agenda.chance(percent: 50)
        )
        let extra = weather.extraDelay(name)
        agenda.after(milliseconds: delay + (back ? 0 : there)) {
            apply(mishap) {
                finish(delay + (back ? there : 0) + extra, mishap == .lostResponse ? lost : $0)
            }
        }
    }

    private func complete(_ body: @escaping @Sendable () -> Void) {
        if lifetime.isOver { return }
        if let time = lifetime.resumption(at: agenda.now) {
            agenda.at(time) { [self] in complete(body) }
            return
        }
        openCalls -= 1
        body()
    }
}
