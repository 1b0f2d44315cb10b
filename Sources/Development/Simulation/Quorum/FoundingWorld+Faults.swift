internal import ApusPrimitives

extension FoundingWorld {
    /// Three controllers crash while they look for each other, and one may lose its disk. In the end they
    /// have to be one cluster, and there was never another.
    static func run(seed: UInt64) throws(Violation) {
        let world = FoundingWorld(seed: seed, of: 3, hasIDs: seed % 4 > 0)
        let random = world.random
        world.slowestMessage = random.pick([1, 20, 400])
        world.lost = random.pick([0, 10])
        for number in 0..<3 {
            world.after(milliseconds: random.below(100)) { $0.start(number) }
        }
        var mayLoseDisk = seed % 3 > 0
        for _ in 0..<random.below(6) {
            world.run(milliseconds: random.below(random.pick([10, 100, 1000])))
            let number = random.below(3)
            world.crash(number)
            if mayLoseDisk, random.below(2) == 0 {
                world.loseDisk(of: number)
                mayLoseDisk = false
            }
            world.after(milliseconds: random.below(50)) { $0.start(number) }
        }
        (world.slowestMessage, world.lost) = (1, 0)
        world.run(milliseconds: 100)
        for number in 0..<3 { world.start(number) }
        let isOne = world.run(milliseconds: 60_000) { $0.isOneCluster }
        try require(isOne, "three controllers have not founded a cluster")
        try require(
            world.led.count == 1, "three controllers have founded \(world.led.count) clusters")
    }
}
