internal import ApusPrimitives
internal import ApusWireProtocol
internal import Glibc

/// Producers that send single records to one partition with acks=all, at random times (a Poisson process).
///
/// They do not wait for responses before they send again, so a pause counts for every record that it delays.
struct RandomProducers {
    static let count = 20
    private static let checkSeconds = 0.05

    private let topic: PlacedTopic
    private let sockets: [BlockingSocket]
    private let frame: Bytes

    init(to topic: PlacedTopic) throws(BenchmarkFailed) {
        self.topic = topic
        frame = KafkaClient.produceFrame(
            topic: topic.name, acks: -1, try KafkaClient.batch(bytes: 0, value: 200))
        sockets = try (0..<Self.count).map { (_) throws(BenchmarkFailed) in
            try topic.leader.connect()
        }
        for socket in sockets { _ = try KafkaClient(socket: socket).produceFirst(frame) }
    }

    /// Returns the seconds until each response, ascending. There is at least one.
    ///
    /// - Parameters:
    ///   - perSecond: records of all producers together.
    ///   - isDone: called every 50 ms until it returns true.
    func run(perSecond: Double, until isDone: () throws(BenchmarkFailed) -> Bool)
        throws(BenchmarkFailed) -> [Double]
    {
        let descriptors = sockets.map(\.descriptor)
        var sendTimes = sockets.map { _ in [Double]() }
        var (sent, times) = (0, [Double]())
        var (nextSend, nextCheck) = (monotonicSeconds(), 0.0)
        while nextSend.isFinite || times.count < sent {
            let now = monotonicSeconds()
            if now >= nextSend {
                sendTimes[sent % Self.count].append(now)
                try sockets[sent % Self.count].send(frame)
                sent += 1
                nextSend -= log(1 - Double.random(in: 0..<1)) / perSecond
            }
            if now >= nextCheck {
                let isLast = try isDone()
                nextCheck = monotonicSeconds() + Self.checkSeconds
                if isLast { (nextSend, nextCheck) = (.infinity, .infinity) }
                // If every response has arrived, the loop ends without another wait.
                continue
            }
            let seconds = min(nextSend, nextCheck) - monotonicSeconds()
            let readable = waitForReadable(descriptors, seconds: seconds)
            if readable.isEmpty, seconds.isInfinite {
                throw BenchmarkFailed("produce: no response")
            }
            for index in readable {
                let response = try sockets[index].receiveFrame()
                times.append(monotonicSeconds() - sendTimes[index].removeFirst())
                let code = try KafkaClient.produced(response).errorCode
                guard code == 0 else { throw BenchmarkFailed("produce: error \(code)") }
            }
        }
        try topic.checkInSync()
        return times.sorted()
    }

    func median(perSecond: Double, seconds: Double) throws(BenchmarkFailed) -> Double {
        let end = monotonicSeconds() + seconds
        let times = try run(perSecond: perSecond) { monotonicSeconds() >= end }
        return times[times.count / 2]
    }
}
