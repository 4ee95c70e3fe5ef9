//! Starts the program under test for the tests of async-nats. Its makers keep a crate of this name, with which those tests start nats-server, beside
//! the client and do not publish it; this one has what the tests call and starts trellis. The environment variable TRELLIS_TEST_BINARY names the program.

use std::io::{BufRead, BufReader, Read};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};

/// A running server, which ends with its value.
pub struct Server {
    process: Child,
    port: u16,
    config: String,
    store: PathBuf,
    flags: Vec<String>,
}

/// Servers that form a cluster. They end with its value.
pub struct Cluster {
    pub servers: Vec<Server>,
}

/// Starts a server without a configuration file on a free port.
pub fn run_basic_server() -> Server {
    run_server("")
}

/// Starts a server on a free port. The path of the configuration file is relative to the client's folder.
pub fn run_server(config: &str) -> Server {
    run_server_with_port(config, None)
}

pub fn run_server_with_port(config: &str, port: Option<&str>) -> Server {
    start(config, port, Vec::new())
}

fn start(config: &str, port: Option<&str>, flags: Vec<String>) -> Server {
    static STARTED: AtomicUsize = AtomicUsize::new(0);
    let number = STARTED.fetch_add(1, Ordering::Relaxed);
    let store = std::env::temp_dir().join(format!("trellis-suite-{}-{number}", std::process::id()));
    let (process, port) = launch(config, port.unwrap_or("-1"), &store, &flags);
    Server { process, port, config: config.to_string(), store, flags }
}

impl Cluster {
    pub fn client_url(&self) -> String {
        self.servers[0].client_url()
    }
}

/// The configuration files of three servers: one for all, or one for each.
pub struct Configs<'a>([&'a str; 3]);

impl<'a> From<&'a str> for Configs<'a> {
    fn from(config: &'a str) -> Self {
        Configs([config; 3])
    }
}

impl<'a> From<[&'a str; 3]> for Configs<'a> {
    fn from(configs: [&'a str; 3]) -> Self {
        Configs(configs)
    }
}

/// Starts three servers with routes to each other.
pub fn run_cluster<'a>(configs: impl Into<Configs<'a>>) -> Cluster {
    let reserved = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").expect("no port is free"));
    let routes = reserved.each_ref().map(|port| format!("nats://{}", port.local_addr().expect("it is bound")));
    let all = routes.join(",");
    let members = configs.into().0.into_iter().zip(reserved).enumerate();
    let servers = members.map(|(i, (config, port))| {
        drop(port);
        let name = format!("node{}", i + 1);
        let flags = ["--cluster_name", "cluster", "--cluster", &routes[i], "--routes", &all, "-n", &name];
        start(config, None, flags.map(String::from).to_vec())
    });
    Cluster { servers: servers.collect() }
}

/// Asks a server to have its clients leave.
pub fn set_lame_duck_mode(server: &Server) {
    let told = Command::new("kill").args(["-USR2", &server.process.id().to_string()]).status();
    assert!(told.expect("kill").success());
}

impl Server {
    /// The address as clients take it; its scheme says whether the server speaks TLS.
    pub fn client_url(&self) -> String {
        let greeted = TcpStream::connect(("127.0.0.1", self.port)).expect("the server takes no connections");
        let mut info = String::new();
        BufReader::new(greeted).read_line(&mut info).expect("the server does not greet");
        let scheme = if info.contains("\"tls_required\":true") { "tls" } else { "nats" };
        format!("{scheme}://localhost:{}", self.port)
    }

    pub fn client_port(&self) -> u16 {
        self.port
    }

    /// Kills the server and starts it again with what it stored.
    pub fn restart(&mut self) {
        self.end();
        self.process = launch(&self.config, &self.port.to_string(), &self.store, &self.flags).0;
    }

    fn end(&mut self) {
        self.process.kill().expect("the server cannot be ended");
        self.process.wait().expect("the server did not end");
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.end();
        // A server that stored nothing has no folder.
        let _ = std::fs::remove_dir_all(&self.store);
    }
}

/// Runs the program and returns when it takes clients, with the port on which it does.
fn launch(config: &str, port: &str, store: &PathBuf, flags: &[String]) -> (Child, u16) {
    let program = std::env::var("TRELLIS_TEST_BINARY").expect("TRELLIS_TEST_BINARY names no program");
    let mut command = Command::new(program);
    command.args(["-a", "127.0.0.1", "-p", port, "-sd"]).arg(store).args(flags).stderr(Stdio::piped());
    if !config.is_empty() {
        command.args(["-c", config]);
    }
    let mut process = command.spawn().expect("the program does not start");
    let mut log = BufReader::new(process.stderr.take().expect("its output is piped"));
    let (mut line, mut listening) = (String::new(), None);
    while !line.contains("Server is ready") {
        line.clear();
        assert!(log.read_line(&mut line).expect("its log is text") > 0, "the program ended at once");
        if let Some((_, address)) = line.split_once("Listening for client connections on ") {
            listening = address.trim().rsplit(':').next().and_then(|port| port.parse().ok());
        }
    }
    // The rest of the log is read and forgotten, so that the program never waits for a reader.
    std::thread::spawn(move || std::io::copy(&mut log.by_ref(), &mut std::io::sink()));
    (process, listening.expect("the log names no port"))
}
