//! `elenchus report`: rebuilds the report of a trial, and packs it for a vendor.

use super::Ended;
use super::{broken, usage};
use crate::campaigns::bundle;
use crate::check::judge::Judge;
use crate::check::report;
use crate::cli::exit::Exit;
use crate::files::{file, is_trial};
use clap::Args;
use std::path::PathBuf;

/// Arguments of `report`.
#[derive(Debug, Args)]
pub struct ReportArgs {
    /// Trial directory, such as store/latest
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Also write an archive for the vendor
    ///
    /// It has a bug report in Markdown, the campaign, the history and the logs, without secrets or local paths.
    #[arg(long)]
    bundle: bool,
    /// Where to write the archive [default: NAME-SEED.tar.gz]
    #[arg(long, short = 'o', value_name = "FILE", requires = "bundle")]
    output: Option<PathBuf>,
    /// Also pack this file or directory; repeatable
    #[arg(long, value_name = "PATH", requires = "bundle")]
    include: Vec<PathBuf>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Builds the report, after checking the trial if it has no verdicts.
pub fn run(args: &ReportArgs) -> Ended {
    if !is_trial(&args.folder) {
        return Err(usage(format!("{} is not a trial directory", args.folder.display())));
    }
    if !args.folder.join(file::VERDICTS).is_file() {
        Judge::default().trial(&args.folder, false).map_err(broken)?;
    }
    report::build(&args.folder).map_err(|e| broken(format!("cannot build the report: {e}")))?;
    let page = args.folder.join(file::REPORT).join("index.html");
    let (mut json, mut written) = (serde_json::json!({ "report": page }), page);
    if args.bundle {
        let bundle = bundle::write(&args.folder, args.output.as_deref(), &args.include).map_err(usage)?;
        let packed = Vec::from_iter(bundle.packed.iter().map(|path| path.to_string_lossy()));
        packed.iter().for_each(|path| message!("packed: {path}"));
        json["packed"] = packed.into();
        bundle.remarks.iter().for_each(|remark| message!("note: {remark}"));
        message!("read these files before you send them; --include adds others");
        (json["bundle"], written) = (bundle.path.to_string_lossy().into(), bundle.path);
    }
    if args.json {
        output!("{json}");
    } else {
        output!("{}", written.display());
    }
    Ok(Exit::Valid)
}
