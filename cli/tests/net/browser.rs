//! A browser for synchronous tests, which `fantoccini` controls through chromedriver.

use crate::sandbox::{free_port, has_tool, wait_until};
use serde_json::{Value, json};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use testkit::fantoccini::wd::{Capabilities, WebDriverCompatibleCommand};
use testkit::fantoccini::{Client, ClientBuilder};
use testkit::hyper::Method;
use testkit::hyper_util::client::legacy::connect::HttpConnector;
use testkit::url::{ParseError, Url};
use tokio::runtime::{Builder, Runtime};

/// A headless Chromium with one page.
pub struct Browser {
    client: Client,
    runtime: Runtime,
    _driver: Chromedriver,
}

impl Browser {
    /// Starts a browser. Returns `None` if chromedriver is missing: see [`has_tool`].
    pub fn start() -> Option<Browser> {
        if !has_tool("chromedriver", "chromium-driver") {
            return None;
        }
        let port = free_port();
        let mut driver = Command::new("chromedriver");
        driver.arg(format!("--port={port}")).stdin(Stdio::null()).stdout(Stdio::null());
        let _driver = Chromedriver(driver.stderr(Stdio::null()).spawn().unwrap());
        wait_until("chromedriver listens", || TcpStream::connect(("127.0.0.1", port)).ok());
        // Containers have no sandbox for Chromium, and little shared memory.
        let options = ["--headless=new", "--no-sandbox", "--disable-dev-shm-usage"];
        let mut builder = ClientBuilder::new(HttpConnector::new());
        builder.capabilities(Capabilities::from_iter([
            ("goog:chromeOptions".into(), json!({ "args": options })),
            ("goog:loggingPrefs".into(), json!({ "browser": "ALL" })),
        ]));
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        let client =
            runtime.block_on(builder.connect(&format!("http://127.0.0.1:{port}"))).unwrap();
        Some(Browser { client, runtime, _driver })
    }

    fn extension(&self, name: &'static str, parameters: Value) -> Value {
        self.runtime.block_on(self.client.issue_cmd(ExtensionCommand { name, parameters })).unwrap()
    }

    pub fn open(&self, url: &str) {
        self.runtime.block_on(self.client.goto(url)).unwrap();
    }

    /// Sets the size of the page, in pixels.
    pub fn resize(&self, width: u32, height: u32) {
        let size = json!({
            "width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600
        });
        let call = json!({ "cmd": "Emulation.setDeviceMetricsOverride", "params": size });
        self.extension("goog/cdp/execute", call);
    }

    /// Runs a script in the page, where `arguments` contains these texts. Returns its result.
    pub fn run(&self, script: &str, arguments: &[&str]) -> Value {
        let arguments = arguments.iter().copied().map(Value::from).collect();
        self.runtime.block_on(self.client.execute(script, arguments)).expect(script)
    }

    /// Presses and releases a key for each character.
    #[cfg(feature = "zoo")]
    pub fn press(&self, keys: &str) {
        use testkit::fantoccini::actions::{InputSource, KeyAction, KeyActions};
        let strokes =
            keys.chars().flat_map(|value| [KeyAction::Down { value }, KeyAction::Up { value }]);
        let keyboard = strokes.fold(KeyActions::new("keyboard".into()), KeyActions::then);
        self.runtime.block_on(self.client.perform_actions(keyboard)).unwrap();
    }

    /// Waits until an expression in JavaScript is true.
    pub fn wait_for(&self, expression: &str) {
        let script = format!("return Boolean({expression});");
        wait_until(expression, || (self.run(&script, &[]) == true).then_some(()));
    }

    /// The errors in the console since the last call.
    pub fn errors(&self) -> Vec<Value> {
        let log = self.extension("se/log", json!({ "type": "browser" }));
        let entries = log.as_array().expect("the log is a list").iter();
        entries.filter(|entry| entry["level"] == "SEVERE").cloned().collect()
    }

    /// Writes a picture of the page to a PNG file.
    pub fn save_picture(&self, file: &Path) {
        std::fs::write(file, self.runtime.block_on(self.client.screenshot()).unwrap()).unwrap();
    }
}

impl Drop for Browser {
    /// The browser is another process than chromedriver, and ends with its session.
    fn drop(&mut self) {
        let _ = self.runtime.block_on(self.client.clone().close());
    }
}

/// Ends the process even if no browser has started.
struct Chromedriver(Child);

impl Drop for Chromedriver {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A command that chromedriver adds to the WebDriver standard.
#[derive(Debug)]
struct ExtensionCommand {
    name: &'static str,
    parameters: Value,
}

impl WebDriverCompatibleCommand for ExtensionCommand {
    fn endpoint(&self, base: &Url, session: Option<&str>) -> Result<Url, ParseError> {
        base.join(&format!("session/{}/{}", session.expect("the browser runs"), self.name))
    }

    fn method_and_body(&self, _: &Url) -> (Method, Option<String>) {
        (Method::POST, Some(self.parameters.to_string()))
    }
}
